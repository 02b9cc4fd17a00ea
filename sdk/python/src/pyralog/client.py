"""RPC client. It trusts the node; `VerifyingClient` does not."""

import time
from collections.abc import Callable, Generator
from dataclasses import dataclass
from functools import partial
from typing import Any, Self

import httpx

from .codec import Codec, T
from .errors import PyralogError, RpcError, TransactionError
from .generated import codecs
from .generated import types as t
from .generated.methods import Methods
from .keys import SigningKey, address_of
from .transaction import sign_transaction, transaction_id
from .transport import post, subscribe

WAIT_TIMEOUT = 60.0
_REQUEST_TIMEOUT = 70.0
"""Above the minute for which a node may run a statement or wait for a transaction."""
_POLL_DURATION = 5.0
_RETRY_INTERVAL, _RETRY_INTERVAL_MAX = 0.1, 2.0
_SIGNATURE_BYTES = 64
_NONCE_ATTEMPTS_MAX = 16
"""Simulations during which a pending transaction of the sender may become final."""
_BASE_FEE_MARGIN = 2
# Most that a node can make a client tip: 0.01 tokens.
_DEFAULT_TIP_MAX = 10_000_000
"""Factor by which the base fee may rise before the transaction is in a block."""
_COMPUTE_GUESS = 500_000
"""First compute limit of a simulation. Too low: most transactions need several simulations."""
_LIMIT_TOO_HIGH = {"cannot_pay", "fee_too_low", "no_compute_left", "balance_too_low", "balance_below_deposit"}
"""Reasons that a simulation may give only because its compute limit, and so its fee limit, is too high."""


@dataclass(frozen=True, kw_only=True)
class TransactionOptions:
    tip: int | None = None
    """Default: 0; if blocks are full, what the node suggests."""
    nonce: int | None = None
    """Default: the next nonce, including pending transactions."""
    fee_max: int | None = None
    """Default: the fee at twice the current base fee."""
    compute_max: int | None = None
    """Default: the result of a simulation. With a value, nothing is simulated."""
    valid_for: int = 100
    """Number of blocks until the transaction expires."""


_DEFAULTS = TransactionOptions()


def end_of_block(height: int) -> t.Cursor:
    """Returns the cursor after all events of a block."""
    return f"{height}.4294967295.4294967295"


def retry(request: Callable[[], T], timeout: float) -> T:
    """Repeats a request while its error is retryable."""
    deadline, interval = time.monotonic() + timeout, _RETRY_INTERVAL
    while True:
        try:
            return request()
        except PyralogError as error:
            if not error.retryable or time.monotonic() >= deadline:
                raise
        time.sleep(interval)
        interval = min(2 * interval, _RETRY_INTERVAL_MAX)


class Client(Methods):
    """Client of one node, at `http://…` or `https://…`. Streams use a WebSocket to the same URL."""

    def __init__(self, url: str, *, request_timeout: float = _REQUEST_TIMEOUT, admin_token: str | None = None) -> None:
        self.url = url
        self._timeout = request_timeout
        headers = {"content-type": "application/json", "accept-encoding": "identity"}
        if admin_token:
            headers["authorization"] = f"Bearer {admin_token}"
        self._http = httpx.Client(headers=headers, timeout=request_timeout)

    def close(self) -> None:
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def call(self, method: str, parameters: list[tuple[Codec[Any], Any]], result: Codec[T]) -> T:
        params = [None if value is None else codec.to_json(value) for codec, value in parameters]
        return result.from_json(post(self._http, self.url, method, params, self._timeout))

    def prepare(
        self, sender: t.PublicKey | SigningKey, actions: list[t.Action], options: TransactionOptions = _DEFAULTS
    ) -> t.TransactionBody:
        """Builds a body that is ready to be signed. Raises a `TransactionError` if it would fail."""
        compute = options.compute_max
        if compute is None:
            result = self.simulate(sender, actions, options)
            outcome, failure = result["receipt"]["outcome"], result["failure"]
            if "failed" in outcome:
                reason = failure or f"code_{outcome['failed']['code']}"
                raise TransactionError(reason, f"action {outcome['failed']['action']} would fail: {reason}")
            # The compute of a transaction does not depend on the state, so the simulated value is exact.
            compute = result["receipt"]["compute_used"]
        sender = _public_key(sender)
        nonce = self.next_nonce(address_of(sender)) if options.nonce is None else options.nonce
        return _build_body(self.status(), sender, nonce, actions, options, compute)

    def simulate(
        self, sender: t.PublicKey | SigningKey, actions: list[t.Action], options: TransactionOptions = _DEFAULTS
    ) -> t.SimulationResult:
        """Simulates actions on the last block, without the sender's pending transactions. SQL needs the signing key."""
        attempts_left = _NONCE_ATTEMPTS_MAX
        while True:
            # A simulation accepts only the current nonce, which changes when a pending transaction becomes final.
            nonce = self.account(address_of(_public_key(sender)))["nonce"]
            build = partial(_build_body, self.status(), _public_key(sender), nonce, actions, options)
            simulate = partial(self._simulate_with, sender, build)
            try:
                if options.compute_max is None:
                    return self._search_compute(simulate)
                return simulate(options.compute_max)
            except RpcError as error:
                attempts_left -= 1
                if error.reason != "nonce_too_low" or not attempts_left:
                    raise

    def send(
        self, key: SigningKey, actions: list[t.Action], options: TransactionOptions = _DEFAULTS
    ) -> t.TransactionId:
        """Prepares, signs and submits a transaction. Threads must not send for the same key at once."""
        return self.submit(sign_transaction(self.prepare(key, actions, options), key))

    def submit(self, transaction: t.Transaction) -> t.TransactionId:
        """Submits a transaction, and returns its locally computed id. Submitting it again is safe."""
        self.submit_transaction(transaction)
        return transaction_id(transaction["body"])

    def wait(
        self, transaction: t.TransactionId, *, timeout: float = WAIT_TIMEOUT, wait_for: t.WaitFor = "final"
    ) -> t.TransactionStatusFinal:
        """Waits until a transaction is in a block, where it may have failed: check `failure`."""
        deadline = time.monotonic() + timeout

        def poll() -> t.TransactionStatus:
            duration = max(0, min(_POLL_DURATION, deadline - time.monotonic()))
            return self.wait_transaction(transaction, int(1000 * duration), wait_for)

        while True:
            status = retry(poll, deadline - time.monotonic())
            if status["status"] == "final" and (status["provable"] or wait_for == "final"):
                return status
            if status["status"] == "rejected" or status["status"] == "evicted":
                raise TransactionError(status["reason"], status["message"], status["retryable"])
            if status["status"] in ("replaced", "expired"):
                raise TransactionError(status["status"], f"transaction {transaction} is {status['status']}")
            if time.monotonic() >= deadline:
                raise TransactionError("timeout", f"transaction {transaction} is not final after {timeout} s", True)
            time.sleep(_RETRY_INTERVAL)

    def events(
        self, filter: t.EventFilter | None = None, after: t.Cursor | None = None
    ) -> Generator[t.EventItemEvent | t.EventItemLagged, None, None]:
        """Streams events after a cursor, once and in order, also across reconnects. Default: from the next block."""
        after = after or end_of_block(self.status()["height"])
        encoded = codecs.EventFilter.to_json(filter or {})
        for json in subscribe(self.url, "pyralog_subscribeEvents", lambda: [encoded, after], self._timeout):
            item: Any = codecs.EventItem.from_json(json)
            after = item["event"]["cursor"] if "event" in item else end_of_block(item["lagged"]["to"])
            yield item

    def blocks(self, after: int | None = None) -> Generator[t.BlockItemBlock | t.BlockItemLagged, None, None]:
        """Streams blocks after a height, once and in order, also across reconnects. Default: from the next block."""
        after = self.status()["height"] if after is None else after
        for json in subscribe(self.url, "pyralog_subscribeBlocks", lambda: [str(after)], self._timeout):
            item: Any = codecs.BlockItem.from_json(json)
            after = item["block"]["header"]["height"] if "block" in item else item["lagged"]["to"]
            yield item

    def _simulate_with(
        self, sender: t.PublicKey | SigningKey, build: Callable[[int], t.TransactionBody], compute: int
    ) -> t.SimulationResult:
        body, consent = build(compute), None
        if isinstance(sender, SigningKey) and any("sql" in action for action in body["actions"]):
            # This signature is not valid for the transaction.
            consent = sender.sign(f"pyralog text v1\0simulate {transaction_id(body)}".encode())
        return self.simulate_transaction(body, consent)

    def _search_compute(self, simulate: Callable[[int], t.SimulationResult]) -> t.SimulationResult:
        """Simulates with a compute limit that suffices, and whose fee the sender can reserve.

        Searching for it, usually in one step, saves a copy of the chain's table of costs.
        """
        low, high, compute = 0, 2**40, _COMPUTE_GUESS
        result: t.SimulationResult | RpcError
        verdict = None
        while high - low > 1:
            try:
                result = simulate(compute)
                reason, used = result["failure"], result["receipt"]["compute_used"]
            except RpcError as error:
                result, reason, used = error, error.reason, 0
            if reason in ("compute_exceeded", "too_little_compute"):
                low, verdict = compute, verdict or result
            else:
                high, verdict = compute, result
                if reason not in _LIMIT_TOO_HIGH or used == compute:
                    break
            compute = used if low < used < high else min((low + high) // 2, 4 * low or high)
        if isinstance(verdict, RpcError):
            raise verdict
        assert verdict is not None, "the loop runs at least once"
        return verdict


def _build_body(
    status: t.NodeStatus,
    sender: t.PublicKey,
    nonce: int,
    actions: list[t.Action],
    options: TransactionOptions,
    compute: int,
) -> t.TransactionBody:
    body: t.TransactionBody = {
        "version": "v1",
        "genesis": status["genesis"],
        "sender": sender,
        "nonce": nonce,
        "valid_until": status["height"] + options.valid_for,
        "fee_max": options.fee_max or 0,
        "tip": 0,
        "compute_max": compute,
        "actions": actions,
        "work": None,
    }
    units = len(codecs.TransactionBody.encode(body)) + _SIGNATURE_BYTES + compute
    body["tip"] = min(status["suggested_tip"] * units, _DEFAULT_TIP_MAX) if options.tip is None else options.tip
    if options.fee_max is None:
        body["fee_max"] = _BASE_FEE_MARGIN * status["base_fee"] * units + body["tip"]
    return body


def _public_key(key: t.PublicKey | SigningKey) -> t.PublicKey:
    return key.public_key if isinstance(key, SigningKey) else key
