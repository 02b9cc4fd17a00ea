"""Rules of the encoding that JSON Schema cannot express. The generated codecs apply them."""

from collections.abc import Iterable
from dataclasses import replace
from itertools import pairwise
from typing import Any

from . import codec as c
from .errors import CodecError
from .generated import types as t
from .hash import domain_hash
from .keys import is_strong_key
from .text import ADDRESS_BYTES

_TOTAL_POWER_MAX = 2**60


def total_power(validators: Iterable[t.Validator]) -> int:
    return sum(validator["power"] for validator in validators)


def validator_sort_key(validator: t.Validator) -> bytes:
    return domain_hash("address", bytes.fromhex(validator["key"]))[:ADDRESS_BYTES]


def is_ascending(items: Iterable[Any]) -> bool:
    return all(a < b for a, b in pairwise(items))


def validator_set(inner: c.Codec[t.ValidatorSet]) -> c.Codec[t.ValidatorSet]:
    def is_valid(validators: t.ValidatorSet) -> bool:
        return (
            0 < total_power(validators) <= _TOTAL_POWER_MAX
            and is_ascending(map(validator_sort_key, validators))
            and all(member["power"] > 0 and is_strong_key(member["key"]) for member in validators)
        )

    return c.checked(inner, is_valid, "the validator set has an invalid order, key or power")


def peaks(inner: c.Codec[t.Peaks]) -> c.Codec[t.Peaks]:
    rule = "the peaks need one root for each bit of the count"
    return c.checked(inner, lambda value: value["count"].bit_count() == len(value["roots"]), rule)


def extension(inner: c.Codec[t.Extension]) -> c.Codec[t.Extension]:
    def is_valid(value: t.Extension) -> bool:
        start, end, count = value["from"], value["to"], 0
        while start < end:
            start += min(start & -start or end, 1 << (end - start).bit_length() - 1)
            count += 1
        return 0 < count == len(value["roots"])

    return c.checked(inner, is_valid, "the extension needs entries, and a root for each perfect tree")


def chain_proof(
    json: c.Codec[t.ChainProof], required: c.Codec[t.ChainProof], set_proof: c.Codec[t.ValidatorSetProof]
) -> c.Codec[t.ChainProof]:
    """Encodes a proof file: version 1, or version 2 with a validator set proof at the end."""

    def read(reader: c.Reader) -> t.ChainProof:
        version = c.u16.read(reader)
        if version not in (1, 2):
            raise CodecError(f"unknown proof version {version}")
        proof = required.read(reader)
        if version == 2:
            proof["validator_set_proof"] = set_proof.read(reader)
        return proof

    def encode(proof: t.ChainProof) -> bytes:
        if tail := proof.get("validator_set_proof"):
            return c.u16.encode(2) + required.encode(proof) + set_proof.encode(tail)
        return c.u16.encode(1) + required.encode(proof)

    return c.file(b"PYRPRF", replace(json, read=read, encode=encode))
