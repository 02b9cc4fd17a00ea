"""Verification of Ed25519 signatures under ZIP-215.

libsodium accepts a subset of the signatures that ZIP-215 accepts, including all that honest signers
create. The others take the slow path here, which is not constant-time and sees only public data.
"""

import hashlib

from nacl.bindings import crypto_core_ed25519_is_valid_point
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

_P = 2**255 - 19
_ORDER = 2**252 + 27742317777372353535851937790883648493
_D = -121665 * pow(121666, -1, _P) % _P
_BASE = (4 * pow(5, -1, _P) % _P).to_bytes(32, "little")

_Point = tuple[int, int, int, int]
"""Extended coordinates X, Y, Z, T of RFC 8032, section 5.1.4."""


def _decompress(raw: bytes) -> _Point | None:
    """Decodes a point; non-canonical encodings are allowed."""
    sign, y = divmod(int.from_bytes(raw, "little"), 2**255)
    square = (y * y - 1) * pow(_D * y * y + 1, -1, _P) % _P
    x = pow(square, (_P + 3) // 8, _P)
    if x * x % _P != square:
        x = x * pow(2, (_P - 1) // 4, _P) % _P
    if x * x % _P != square:
        return None
    x = x if x % 2 == sign else -x
    return x, y, 1, x * y % _P


def _add(p: _Point, q: _Point) -> _Point:
    a, b = (p[1] - p[0]) * (q[1] - q[0]), (p[1] + p[0]) * (q[1] + q[0])
    c, d = 2 * p[3] * q[3] * _D, 2 * p[2] * q[2]
    e, f, g, h = (b - a) % _P, (d - c) % _P, (d + c) % _P, (b + a) % _P
    return e * f % _P, g * h % _P, f * g % _P, e * h % _P


def _multiply(scalar: int, point: _Point) -> _Point:
    result = (0, 1, 1, 0)
    for bit in f"{scalar:b}":
        result = _add(result, result)
        if bit == "1":
            result = _add(result, point)
    return result


def _has_small_order(point: _Point) -> bool:
    x, y, z, _ = _multiply(8, point)
    return x == 0 and y == z


def verify(key: bytes, message: bytes, signature: bytes) -> bool:
    if (len(key), len(signature)) != (32, 64):
        return False
    try:
        VerifyKey(key).verify(message, signature)
    except BadSignatureError:
        pass
    else:
        return True
    a, r, base = _decompress(key), _decompress(signature[:32]), _decompress(_BASE)
    s = int.from_bytes(signature[32:], "little")
    if not (a and r and base) or s >= _ORDER:
        return False
    k = int.from_bytes(hashlib.sha512(signature[:32] + key + message).digest(), "little") % _ORDER
    return _has_small_order(_add(_add(r, _multiply(k, a)), _multiply(-s % _ORDER, base)))


def has_large_order(key: bytes) -> bool:
    if len(key) != 32:
        return False
    if crypto_core_ed25519_is_valid_point(key):
        return True
    point = _decompress(key)
    return point is not None and not _has_small_order(point)
