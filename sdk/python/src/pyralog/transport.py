"""JSON-RPC over HTTP, and subscriptions over WebSocket that resume after a disconnect."""

import json
import time
from collections.abc import Callable, Iterator
from typing import Any

import httpx
from websockets.exceptions import WebSocketException
from websockets.sync.client import connect

from .errors import CodecError, PyralogError, RpcError, TransportError

_RESPONSE_BYTES_MAX = 64 * 1024 * 1024
"""Maximum length of a response: four times the default limit of a node."""
_RECONNECT_COUNT_MAX = 150
"""Consecutive failed connections until a stream raises an error: about five minutes."""
_RECONNECT_DELAY_MIN, _RECONNECT_DELAY_MAX = 0.05, 2.0


def _encode_request(method: str, params: list[Any]) -> str:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})


def _unwrap(response: Any) -> Any:
    """Returns the result of a response, or raises its error."""
    if isinstance(response, dict) and isinstance(response.get("error"), dict):
        raise RpcError(response["error"])
    if not isinstance(response, dict) or "result" not in response:
        raise CodecError("the response has no result")
    return response["result"]


def post(http: httpx.Client, url: str, method: str, params: list[Any], timeout: float) -> Any:
    """Sends one request, and returns its result.

    Checks the deadline after each chunk of the body. httpx limits only single reads, so a node that
    trickles the response headers can exceed it.
    """
    body, deadline = bytearray(), time.monotonic() + timeout
    try:
        with http.stream("POST", url, content=_encode_request(method, params)) as response:
            for chunk in response.iter_raw():
                if time.monotonic() >= deadline:
                    raise TransportError(f"{method} at {url} failed: no complete response after {timeout} s")
                body += chunk
                if len(body) > _RESPONSE_BYTES_MAX:
                    raise TransportError(f"the response to {method} exceeds {_RESPONSE_BYTES_MAX} bytes")
        return _unwrap(json.loads(body))
    except httpx.HTTPError as error:
        raise TransportError(f"{method} at {url} failed: {error}") from error
    except (ValueError, RecursionError):
        text = body[:200].decode(errors="replace")
        raise TransportError(f"{method} at {url} failed: HTTP status {response.status_code}: {text}") from None


def subscribe(url: str, method: str, params: Callable[[], list[Any]], timeout: float) -> Iterator[Any]:
    """Yields the notifications of a subscription, except `ended`. Calls `params` for each connection."""
    failures = 0
    while True:
        try:
            with connect("ws" + url.removeprefix("http"), open_timeout=timeout, close_timeout=0.1) as socket:
                socket.send(_encode_request(method, params()))
                _unwrap(json.loads(socket.recv(timeout)))
                failures = 0
                for message in socket:
                    item = dict(json.loads(message)["params"]).get("result")
                    if not item or "ended" in item:
                        break
                    yield item
        except (ValueError, TypeError, KeyError, RecursionError) as error:
            raise CodecError(f"invalid notification: {error}") from None
        except PyralogError as error:
            if not error.retryable or failures >= _RECONNECT_COUNT_MAX:
                raise
        except (OSError, WebSocketException) as error:
            if failures >= _RECONNECT_COUNT_MAX:
                raise TransportError(f"the WebSocket to {url} has failed: {error}") from error
        time.sleep(min(_RECONNECT_DELAY_MIN * 2**failures, _RECONNECT_DELAY_MAX))
        failures += 1
