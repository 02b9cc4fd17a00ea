"""Client that verifies each response against a trust anchor.

Invariant: each result is the requested one, and a verified header commits to it. A node can still
withhold a result, or serve a state that is up to `max_age` old.
"""

import re
import threading
import time
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Generic, TypeVar

from .block import receipts_root, verify_body
from .chain_proof import ProvedClaim, ProvedJournalEntry, ProvedReceipt, ProvedState, verify_claim
from .client import WAIT_TIMEOUT, Client, end_of_block, retry
from .codec import Codec, T
from .errors import CodecError, VerificationError, ensure
from .generated import codecs
from .generated import types as t
from .light_client import LightClient
from .trust_anchor import TrustAnchor

_MAX_AGE = 60.0
_STREAM_RETRY_DURATION = 300.0
"""Time for which a stream repeats a failed request, as long as it reconnects."""
_STATE_ATTEMPTS_MAX = 4
"""Requests for one state, if concurrent calls return later states first."""
_NO_RECEIPTS = receipts_root([])
_OTHER_SUBJECT = "wrong_response", "the node proved another subject than the requested one"

_Claim = TypeVar("_Claim", bound=ProvedClaim)


@dataclass(frozen=True)
class Verified(Generic[T]):
    """Verified value, as of the block `height`."""

    value: T
    height: int


class VerifyingClient:
    """Verifying view of a client. `max_age`, in seconds, must exceed the interval of empty blocks."""

    def __init__(
        self,
        client: Client,
        anchor: TrustAnchor,
        *,
        max_age: float = _MAX_AGE,
        witnesses: Sequence[Client] = (),
        clock: Callable[[], float] = time.time,
    ) -> None:
        self.client = client
        self.light_client = LightClient(client, anchor, witnesses=witnesses, clock=clock)
        self._max_age_ms = int(1000 * max_age)
        self._state_height = 0  # Height of the last state result.
        self._state_lock = threading.Lock()

    def state(self, key: t.StateKey) -> Verified[bytes | None]:
        """Returns the value of a state key, or `None` if it is absent. It is never older than an earlier state."""
        for _ in range(_STATE_ATTEMPTS_MAX):
            state = self._prove_state(key)
            with self._state_lock:
                if state.height >= self._state_height:
                    self._state_height = state.height
                    return state
        raise VerificationError("stale", f"the state is below height {self._state_height} of an earlier result", True)

    def account(self, address: t.Address) -> Verified[t.AccountState]:
        state = self._decoded_state({"account": {"address": address}}, codecs.AccountState)
        return Verified(state.value or {"balance": 0, "nonce": 0}, state.height)

    def notarization(self, digest: t.Hash) -> Verified[t.NotarizationState | None]:
        return self._decoded_state({"notarization": {"digest": digest}}, codecs.NotarizationState)

    def journal(self, journal: t.Name) -> Verified[t.JournalState | None]:
        """Returns owner, writers and number of entries of a journal."""
        return self._decoded_state({"journal": {"journal": journal}}, codecs.JournalState)

    def journal_entry(self, journal: t.Name, index: int) -> Verified[bytes]:
        claim = self._request_claim({"journal_entry": {"journal": journal, "index": index}}, ProvedJournalEntry)
        ensure((claim.journal, claim.index) == (journal, index), *_OTHER_SUBJECT)
        self.light_client.verify_header(claim.header)
        return Verified(claim.entry, claim.height)

    def receipt(self, transaction: t.TransactionId) -> Verified[t.Receipt]:
        """Returns the receipt of a transaction, with the height of its block."""
        claim = self._request_claim({"receipt": {"transaction": transaction}}, ProvedReceipt)
        ensure(claim.receipt["transaction"] == transaction, *_OTHER_SUBJECT)
        self.light_client.verify_header(claim.header)
        return Verified(claim.receipt, claim.height)

    def wait(self, transaction: t.TransactionId, *, timeout: float = WAIT_TIMEOUT) -> Verified[t.Receipt]:
        """Waits for the verified receipt of a transaction. Errors prove nothing: it may be in a block."""
        deadline = time.monotonic() + timeout
        self.client.wait(transaction, timeout=timeout, wait_for="provable")
        return retry(partial(self.receipt, transaction), deadline - time.monotonic())

    def block(self, height: int | None = None) -> t.Block:
        """Returns a block with its transactions; without a height, the latest."""
        height = self._latest_height() if height is None else height
        block = self.client.block(height)["block"]
        ensure(block["header"]["height"] == height, *_OTHER_SUBJECT)
        verify_body(block)
        self.light_client.verify_header(block["header"])
        return block

    def blocks(self, after: int | None = None) -> Generator[t.Header, None, None]:
        """Streams all headers after a height; by default, after the latest. Raises `lagged` at pruned heights."""
        after = self._latest_height() if after is None else after
        for height, item in enumerate(self.client.blocks(after), start=after + 1):
            if "block" not in item:
                raise VerificationError("lagged", f"the node has pruned height {height}; use another node")
            header = item["block"]["header"]
            ensure(header["height"] == height, "out_of_order", f"the node sent height {header['height']}, not {height}")
            retry(partial(self.light_client.verify_header, header), _STREAM_RETRY_DURATION)
            yield header

    def events(
        self, filter: t.EventFilter | None = None, after: t.Cursor | None = None
    ) -> Generator[t.EventRecord, None, None]:
        """Streams all matching events after a cursor. It verifies all receipts, so the node cannot omit one."""
        after = after or end_of_block(self._latest_height())
        if not re.fullmatch(r"[0-9]+\.[0-9]+\.[0-9]+", after):
            raise CodecError(f"invalid cursor {after}: expected one like 7.0.2")
        start = tuple(map(int, after.split(".")))
        # A header commits to the receipts of its parent.
        for header in self.blocks(start[0]):
            if header["receipts_root"] == _NO_RECEIPTS:
                continue
            height = header["height"] - 1
            receipts = retry(partial(self.client.receipts, height), _STREAM_RETRY_DURATION)
            message = f"the receipts of block {height} do not match the next header"
            ensure(receipts_root(receipts) == header["receipts_root"], "receipts_mismatch", message)
            for position, receipt in enumerate(receipts):
                outcome = receipt["outcome"]
                for index, event in enumerate(outcome["applied"]["events"] if "applied" in outcome else []):
                    if (height, position, index) > start and _matches_filter(event, filter or {}):
                        cursor = f"{height}.{position}.{index}"
                        yield {"cursor": cursor, "transaction": receipt["transaction"], "event": event}

    def _prove_state(self, key: t.StateKey) -> Verified[bytes | None]:
        trusted = self.light_client.anchor.trusted.height
        claim = self._request_claim({"state": {"key": key}}, ProvedState)
        ensure(codecs.StateKey.encode(claim.key) == codecs.StateKey.encode(key), *_OTHER_SUBJECT)
        height = claim.header["height"]
        ensure(height >= trusted, "stale", f"the state is of height {height}, below the verified {trusted}")
        self.light_client.verify_header(claim.header)
        self._check_age(claim.header)
        return Verified(claim.value, claim.height)

    def _request_claim(self, subject: t.Subject, kind: type[_Claim]) -> _Claim:
        """Returns a claim that matches its header. The caller must verify the header."""
        claim = verify_claim(self.client.light_proof(subject))
        if not isinstance(claim, kind):
            raise VerificationError(*_OTHER_SUBJECT)
        return claim

    def _decoded_state(self, key: t.StateKey, codec: Codec[T]) -> Verified[T | None]:
        state = self.state(key)
        return Verified(None if state.value is None else codec.decode(state.value), state.height)

    def _latest_height(self) -> int:
        latest = self.light_client.sync()
        self._check_age(latest)
        return latest["height"]

    def _check_age(self, header: t.Header) -> None:
        age, limit = self.light_client.now_ms() - header["time"], self._max_age_ms
        ensure(age <= limit, "too_old", f"height {header['height']} is {age} ms old; the limit is {limit}")


def _matches_filter(event: t.Event, filter: t.EventFilter) -> bool:
    address = filter.get("address")
    values = [attribute["value"] for attribute in event["attributes"]]
    return filter.get("name") in (None, event["name"]) and (not address or codecs.Address.encode(address) in values)
