"""Error types. Callers match the class and `reason`, never the message."""

from typing import Any

_SERVER_BUSY = -32009
"""JSON-RPC code for too many concurrent requests; it has no `data`."""


class PyralogError(Exception):
    """Base class of all errors. `retryable` is true if the same request may succeed later."""

    def __init__(self, reason: str, message: str, retryable: bool = False) -> None:
        super().__init__(message)
        self.reason = reason
        self.retryable = retryable


class CodecError(PyralogError):
    """Error for bytes, text or a value that is not valid for its type."""

    def __init__(self, message: str) -> None:
        super().__init__("malformed", message)


class TransportError(PyralogError):
    """Error for a request without a response. The node may have processed it."""

    def __init__(self, message: str) -> None:
        super().__init__("transport", message, retryable=True)


class RpcError(PyralogError):
    """Error response of a node. `data` has details that depend on the reason, such as `next_nonce`."""

    def __init__(self, error: dict[str, Any]) -> None:
        self.code: int = error.get("code", 0)
        self.data: dict[str, Any] = error["data"] if isinstance(error.get("data"), dict) else {}
        is_busy = self.code == _SERVER_BUSY
        reason = self.data.get("reason", "server_busy" if is_busy else "unknown")
        super().__init__(str(reason), str(error.get("message")), is_busy or self.data.get("retryable") is True)


class TransactionError(PyralogError):
    """Error for a transaction that would fail, or that is not in a block."""


class VerificationError(PyralogError):
    """Error for a proof or response that is not trustworthy."""


class DivergenceError(VerificationError):
    """Error for two nodes that prove conflicting headers. Stop, and report it with the CLI."""

    def __init__(self, height: int, witness: int) -> None:
        super().__init__(
            "diverged",
            f"the node and witness {witness} prove conflicting headers for height {height}; "
            "at least a third of the trusted validators is faulty",
        )
        self.height = height
        self.witness = witness


def ensure(condition: object, reason: str, message: str) -> None:
    """Raises a `VerificationError` unless a condition holds."""
    if not condition:
        raise VerificationError(reason, message)
