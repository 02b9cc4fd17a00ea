"""Light client: verifies headers from a trust anchor, by skipping and bisection. A port of `chain/light`.

Invariant: the trusted state only moves up, to verified headers. Failure model: less than a third of
the power of each trusted set is faulty within the trusting period; witnesses detect other attacks.
"""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from .block import ZERO_HASH, block_id, has_thirds, validators_root, verify_light_block
from .chain_proof import ProvedJournalEntry, verify_claim
from .client import Client
from .errors import DivergenceError, PyralogError, RpcError, VerificationError, ensure
from .generated import codecs
from .generated import types as t
from .rules import validator_sort_key
from .trust_anchor import TrustAnchor, TrustedState, TrustOptions

_BLOCK_HISTORY = "pyralog.blocks"
"""Journal of all block ids. Entry i is the id of block i + 1."""
_REQUEST_COUNT_MAX = 1_024
"""Maximum requests of one bisection. Too high: a node keeps a client busy for long."""
_WITNESS_WAIT = 30.0
"""Maximum wait for a witness that is behind. Too low: it misses a forged height. Too high: it slows each step."""
_WITNESS_POLL_INTERVAL = 0.25


def trusted_state_after(block: t.LightBlock) -> TrustedState:
    header = block["header"]
    return TrustedState(header["genesis"], header["height"], block_id(header), header["time"], block["next_validators"])


def _check_not_expired(trusted: TrustedState, options: TrustOptions, now: int) -> None:
    is_trusted = options.trusting_period is None or now < trusted.time + options.trusting_period
    ensure(is_trusted, "trust_expired", f"trust in height {trusted.height} has expired; start from a recent checkpoint")


def verify_step(trusted: TrustedState, block: t.LightBlock, options: TrustOptions, now: int) -> bool:
    """Verifies a light block above the trusted state. Returns false if too few trusted validators have signed it."""
    _check_not_expired(trusted, options, now)
    header = block["header"]
    name = f"the header of height {header['height']}"
    is_after = header["height"] > trusted.height and header["time"] > trusted.time
    ensure(is_after, "not_after", f"{name} does not follow {trusted.height}")
    ensure(header["time"] < now + options.clock_drift, "from_future", f"{name} is from the future; check the clock")
    signers = verify_light_block(trusted.genesis, block)
    root = validators_root(trusted.next_validators)
    is_unchanged = root == header["validators_root"] == header["next_validators_root"]
    may_have_sets = options.trusting_period is not None or is_unchanged
    ensure(may_have_sets, "validators_changed", f"{name} names other validators than the fixed ones")
    if header["height"] > trusted.height + 1:
        return has_thirds(signers, trusted.next_validators, 1 if options.trust_level == "one_third" else 2)
    is_child = header["parent"] == trusted.block and header["validators_root"] == root
    ensure(is_child, "not_child", f"{name} has another parent or set")
    return True


def _apply_diff(base: t.ValidatorSet, diff: t.ValidatorSetDiff) -> t.ValidatorSet:
    members = list(base)
    for change in diff["changed"]:
        index = change["index"]
        ensure(index < len(members), "wrong_response", f"the validator set has no index {index}")
        members[index] = {"key": members[index]["key"], "power": change["power"]}
    members = sorted([member for member in members if member["power"]] + diff["added"], key=validator_sort_key)
    codecs.ValidatorSet.encode(members)  # Checks the rules of a set.
    return members


def _fetch(provider: Client, trusted: TrustedState, height: int | None = None) -> t.LightBlock:
    block = provider.light_block(height, trusted.height)
    found = block["header"]["height"]
    ensure(height in (None, found), "wrong_response", f"the node returned height {found}, not {height}")
    validators = _apply_diff(trusted.next_validators, block["validators"])
    return {
        "header": block["header"],
        "certificate": block["certificate"],
        "validators": validators,
        "next_validators": _apply_diff(validators, block["next_validators"]),
    }


def _conflicting_block(witness: Client, trusted: TrustedState, header: t.Header) -> t.LightBlock | None:
    """Returns an unverified block of a witness that conflicts with a header, if it has one."""
    deadline = time.monotonic() + _WITNESS_WAIT
    while True:
        try:
            other = _fetch(witness, trusted, header["height"])
            return None if other["header"] == header else other
        except RpcError as error:
            if error.reason != "not_committed":
                raise
            # A forged header may have a height that the chain never reaches in time.
            latest = _fetch(witness, trusted)
            if latest["header"]["height"] < header["height"] and latest["header"]["time"] >= header["time"]:
                return latest
            if time.monotonic() >= deadline:
                raise
        time.sleep(_WITNESS_POLL_INTERVAL)


class LightClient:
    """Light client of one network. If there are witnesses, at least one must confirm each header."""

    def __init__(
        self,
        primary: Client,
        anchor: TrustAnchor,
        *,
        witnesses: Sequence[Client] = (),
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._primary, self._witnesses, self._clock = primary, witnesses, clock
        self._trusted, self._options = anchor.trusted, anchor.options
        self._lock = threading.RLock()

    @property
    def anchor(self) -> TrustAnchor:
        """Latest verified state. Store it, and start from it next time."""
        return TrustAnchor(self._trusted, self._options)

    def now_ms(self) -> int:
        return int(1000 * self._clock())

    def sync(self) -> t.Header:
        """Verifies the latest header of the node, and trusts it from now on."""
        with self._lock:
            _check_not_expired(self._trusted, self._options, self.now_ms())
            latest = _fetch(self._primary, self._trusted)
            if block_id(latest["header"]) == self._trusted.block:
                self._confirm_trusted(latest["header"])
            else:
                self._trusted = self._verify_from(self._trusted, latest)
            return latest["header"]

    def verify_header(self, header: t.Header) -> None:
        """Verifies that a header of any height is part of the chain."""
        height = header["height"]
        with self._lock:
            _check_not_expired(self._trusted, self._options, self.now_ms())
            if height > self._trusted.height:
                self._trusted = self._verify_from(self._trusted, _fetch(self._primary, self._trusted, height))
            expected = self._trusted.block if height == self._trusted.height else self._earlier_block_id(height)
        message = f"the header of height {height} is not part of the verified chain"
        ensure(block_id(header) == expected, "not_in_chain", message)

    def _earlier_block_id(self, height: int) -> t.BlockId:
        ensure(height > 0, "not_in_chain", "no header has the height 0")
        if height + 1 == self._trusted.height:
            # The journal of block ids lags: the state root of a header has the ids up to its grandparent.
            child = _fetch(self._primary, self._trusted, height + 1)["header"]
            self.verify_header(child)
            return child["parent"]
        if not self._options.has_block_history:
            is_fixed = self._options.trusting_period is None
            ensure(is_fixed, "no_history", f"nothing links height {height} to the trusted one")
            # Validators that never change have signed all headers.
            genesis = replace(self._trusted, height=0, block=ZERO_HASH, time=0)
            return self._verify_from(genesis, _fetch(self._primary, genesis, height)).block
        proof = self._primary.light_proof({"journal_entry": {"journal": _BLOCK_HISTORY, "index": height - 1}})
        claim = verify_claim(proof)
        if (
            not isinstance(claim, ProvedJournalEntry)
            or (claim.journal, claim.index) != (_BLOCK_HISTORY, height - 1)
            or claim.header["height"] < self._trusted.height
        ):
            raise VerificationError("wrong_response", f"the node returned no recent proof of block {height}")
        self.verify_header(claim.header)
        return claim.entry.hex()

    def _verify_from(self, trusted: TrustedState, target: t.LightBlock) -> TrustedState:
        """Verifies a block through the primary, and compares it with all witnesses."""
        self._bisect(self._primary, trusted, target)
        height, failures = target["header"]["height"], []
        for index, witness in enumerate(self._witnesses):
            try:
                other = _conflicting_block(witness, trusted, target["header"])
                if other is None:
                    continue
                self._bisect(witness, trusted, other)
            except PyralogError as error:
                failures.append(error)
            else:
                raise DivergenceError(height, index)
        self._check_confirmed(height, failures)
        return trusted_state_after(target)

    def _confirm_trusted(self, header: t.Header) -> None:
        """Compares the trusted header with all witnesses, which may be new."""
        height, failures = header["height"], []
        for witness in self._witnesses:
            try:
                other = _fetch(witness, self._trusted, height)["header"]
                ensure(other == header, "not_in_chain", f"the witness has another header of height {height}")
            except PyralogError as error:
                failures.append(error)
        self._check_confirmed(height, failures)

    def _check_confirmed(self, height: int, failures: list[PyralogError]) -> None:
        if failures and len(failures) == len(self._witnesses):
            message = f"no witness confirms height {height}; the first one: {failures[0]}"
            raise VerificationError("unconfirmed", message, retryable=True)

    def _bisect(self, provider: Client, trusted: TrustedState, target: t.LightBlock) -> None:
        pending, request_count = [target], 0
        while pending:
            if verify_step(trusted, pending[-1], self._options, self.now_ms()):
                trusted = trusted_state_after(pending.pop())
                continue
            request_count += 1
            message = "the validators have changed too much; start from a recent checkpoint"
            ensure(request_count <= _REQUEST_COUNT_MAX, "too_many_steps", message)
            pending.append(_fetch(provider, trusted, (trusted.height + pending[-1]["header"]["height"]) // 2))
