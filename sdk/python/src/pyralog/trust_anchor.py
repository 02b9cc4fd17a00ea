"""Trust anchors, as `pyralog light trust-anchor` prints them."""

from dataclasses import asdict, dataclass
from typing import Any, Literal, Self

from . import codec as c
from .generated import codecs
from .generated import types as t

_TRUSTED = c.struct(
    {
        "genesis": codecs.GenesisHash,
        "height": codecs.Height,
        "block": codecs.BlockId,
        "time": codecs.TimestampMs,
        "next_validators": codecs.ValidatorSet,
    }
)
_OPTIONS = c.struct(
    {
        "trusting_period": c.option(codecs.DurationMs),
        "trust_level": c.variants({"one_third": None, "two_thirds": None}),
        "clock_drift": codecs.DurationMs,
        "has_block_history": c.boolean,
    }
)
_ANCHOR = c.struct({"trusted": _TRUSTED, "options": _OPTIONS})


@dataclass(frozen=True)
class TrustedState:
    """Block that the client trusts, with the validators of the next height."""

    genesis: t.GenesisHash
    height: int
    block: t.BlockId
    time: int
    next_validators: t.ValidatorSet


@dataclass(frozen=True)
class TrustOptions:
    """Security parameters of a network. Durations are milliseconds."""

    trusting_period: int | None
    trust_level: Literal["one_third", "two_thirds"]
    clock_drift: int
    has_block_history: bool


@dataclass(frozen=True)
class TrustAnchor:
    """Root of trust of proof files and of the light client."""

    trusted: TrustedState
    options: TrustOptions

    @classmethod
    def from_json(cls, json: Any) -> Self:
        fields = _ANCHOR.from_json(json)
        return cls(TrustedState(**fields["trusted"]), TrustOptions(**fields["options"]))

    def to_json(self) -> Any:
        return _ANCHOR.to_json(asdict(self))
