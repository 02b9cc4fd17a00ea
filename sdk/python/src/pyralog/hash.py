"""BLAKE3 with domain separation."""

from blake3 import blake3

from .generated.constants import DOMAINS


def domain_hash(domain: str, *parts: bytes) -> bytes:
    """Returns the hash of the joined parts in a domain."""
    return blake3(b"".join(parts), derive_key_context=DOMAINS[domain]).digest()


def hash_padded(domain: str, raw: bytes) -> bytes:
    """Returns the hash of bytes that are padded with 0x80 and zeros to a multiple of 64."""
    return domain_hash(domain, raw, b"\x80", bytes(63 - len(raw) % 64))
