"""Text forms of byte strings: hex, and bech32m (BIP-350) for addresses."""

import re

from .errors import CodecError

ADDRESS_BYTES = 20
_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATORS = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
_BECH32M = 0x2BC830A3
_PREFIX = b"pyr"


def from_hex(text: str) -> bytes:
    """Parses hex in lower case."""
    if not isinstance(text, str) or len(text) % 2 or re.search("[^0-9a-f]", text):
        raise CodecError("invalid hex: expected pairs of 0-9 and a-f")
    return bytes.fromhex(text)


def from_utf8(raw: bytes) -> str:
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise CodecError("invalid UTF-8") from None


def _to_words(number: int, count: int) -> list[int]:
    return [number >> 5 * index & 31 for index in reversed(range(count))]


def format_address(raw: bytes) -> str:
    words = _to_words(int.from_bytes(raw), 8 * ADDRESS_BYTES // 5)
    checksum = 1
    for word in [*(c >> 5 for c in _PREFIX), 0, *(c & 31 for c in _PREFIX), *words, *[0] * 6]:
        top, checksum = checksum >> 25, (checksum & 0x1FFFFFF) << 5 ^ word
        for bit, generator in enumerate(_GENERATORS):
            checksum ^= generator * (top >> bit & 1)
    return "pyr1" + "".join(_ALPHABET[word] for word in words + _to_words(checksum ^ _BECH32M, 6))


def parse_address(text: str) -> bytes:
    if isinstance(text, str) and re.fullmatch(f"pyr1[{_ALPHABET}]{{38}}", text):
        bits = "".join(f"{_ALPHABET.index(c):05b}" for c in text[4:-6])
        raw = int(bits, 2).to_bytes(ADDRESS_BYTES)
        if format_address(raw) == text:
            return raw
    raise CodecError(f"invalid address {text!r}: expected pyr1… in lower case")
