"""Signing keys, their derivation from a mnemonic, addresses, and signature verification."""

import hmac
import re
from typing import Self

import nacl.signing
from mnemonic import Mnemonic

from . import ed25519
from .errors import CodecError
from .hash import domain_hash
from .text import ADDRESS_BYTES, format_address, from_hex

_DEVELOPMENT_MNEMONIC = "test test test test test test test test test test test junk"
_MNEMONIC_BYTES_MAX = 1024
_HARDENED = 2**31


class SigningKey:
    """Ed25519 signing key, from its seed of 32 bytes."""

    def __init__(self, seed: bytes) -> None:
        if len(seed) != 32:
            raise CodecError(f"the seed has {len(seed)} bytes, expected 32")
        self._key = nacl.signing.SigningKey(seed)
        self.public_key = bytes(self._key.verify_key).hex()
        self.address = address_of(self.public_key)

    @classmethod
    def from_mnemonic(cls, mnemonic: str, account: int = 0, passphrase: str = "") -> Self:
        """Derives the key of an account, at `m/44'/9797'/account'/0'/0'`."""
        words = " ".join(mnemonic.lower().split())
        if len(mnemonic.encode()) > _MNEMONIC_BYTES_MAX or not Mnemonic("english").check(words):
            raise CodecError("invalid mnemonic: a word, their number or the checksum is wrong")
        return cls.derive(Mnemonic.to_seed(words, passphrase), f"m/44'/9797'/{account}'/0'/0'")

    @classmethod
    def derive(cls, master_seed: bytes, path: str) -> Self:
        """Derives a key with SLIP-0010."""
        steps = [int(step) for step in re.findall("[0-9]{1,10}", path)]
        if not re.fullmatch("m(/(0|[1-9][0-9]{0,9})'){0,16}", path) or any(step >= _HARDENED for step in steps):
            raise CodecError(f"invalid derivation path {path}: expected up to 16 hardened steps")
        if not 16 <= len(master_seed) <= 64:
            raise CodecError(f"the master seed has {len(master_seed)} bytes, expected 16 to 64")
        node = hmac.digest(b"ed25519 seed", master_seed, "sha512")
        for step in steps:
            node = hmac.digest(node[32:], b"\0" + node[:32] + (step + _HARDENED).to_bytes(4), "sha512")
        return cls(node[:32])

    @classmethod
    def development(cls, account: int) -> Self:
        """Returns the publicly known key `dev-N`. Development networks fund 0 to 9."""
        return cls.from_mnemonic(_DEVELOPMENT_MNEMONIC, account)

    def sign(self, message: bytes) -> str:
        """Signs a message, which must begin with the tag of its purpose."""
        return self._key.sign(message).signature.hex()


def generate_mnemonic() -> str:
    """Returns 24 random words."""
    return Mnemonic("english").generate(256)


def address_of(public_key: str) -> str:
    return format_address(domain_hash("address", from_hex(public_key))[:ADDRESS_BYTES])


def verify_signature(public_key: str, message: bytes, signature: str) -> bool:
    """Verifies a signature under ZIP-215, as the chain does."""
    return ed25519.verify(from_hex(public_key), message, from_hex(signature))


def is_strong_key(public_key: str) -> bool:
    """Reports whether a key is a point of large order. Anyone can sign for the others."""
    return ed25519.has_large_order(from_hex(public_key))
