"""Ids, roots and finality certificates of blocks."""

from typing import Any, cast

from .codec import option, struct
from .errors import VerificationError, ensure
from .generated import codecs
from .generated import types as t
from .hash import domain_hash
from .keys import verify_signature
from .merkle import merkle_root
from .rules import total_power
from .transaction import signed_transaction_id

ZERO_HASH = "00" * 32

_VOTE_FIELDS = struct(
    {"kind": codecs.VoteKind, "height": codecs.Height, "round": codecs.Round, "value": option(codecs.BlockId)}
)


def block_id(header: t.Header) -> t.BlockId:
    return domain_hash("header", codecs.Header.encode(header)).hex()


def certificate_hash(certificate: t.Certificate) -> str:
    return domain_hash("certificate", codecs.Certificate.encode(certificate)).hex()


def validators_root(validators: t.ValidatorSet) -> str:
    return merkle_root(map(codecs.Validator.encode, validators))


def summarize_receipt(receipt: t.Receipt) -> t.ReceiptSummary:
    """Returns the summary of a receipt, to which a header commits."""
    summary: Any = dict(receipt)
    outcome = receipt["outcome"]
    if "applied" in outcome:
        root = merkle_root(map(codecs.Event.encode, outcome["applied"]["events"]))
        summary["outcome"] = {"applied": {"events_root": root}}
    return cast(t.ReceiptSummary, summary)


def receipts_root(receipts: list[t.Receipt]) -> str:
    return merkle_root(codecs.ReceiptSummary.encode(summarize_receipt(receipt)) for receipt in receipts)


def vote_sign_bytes(genesis: str, kind: t.VoteKind, height: int, round: int, value: t.BlockId | None) -> bytes:
    fields = _VOTE_FIELDS.encode({"kind": kind, "height": height, "round": round, "value": value})
    return b"pyralog vote v1\0" + bytes.fromhex(genesis) + fields


def verify_body(block: t.Block) -> None:
    """Verifies that the header of a block commits to its body."""
    header, certificate = block["header"], block["parent_certificate"]
    quorum = block["attestations"]
    attestations = domain_hash("quorum link", codecs.QuorumLink.encode(quorum)).hex() if quorum else ZERO_HASH
    matches = (
        header["tx_root"] == merkle_root(bytes.fromhex(signed_transaction_id(one)) for one in block["transactions"])
        and header["evidence_root"] == merkle_root(map(codecs.Evidence.encode, block["evidence"]))
        and header["parent_certificate"] == (certificate_hash(certificate) if certificate else ZERO_HASH)
        and header["attestations"] == attestations
    )
    ensure(matches, "body_mismatch", f"the body of block {header['height']} does not match its header")


def verify_certificate(
    genesis: str, header: t.Header, certificate: t.Certificate, validators: t.ValidatorSet
) -> list[t.Validator]:
    """Verifies that a quorum of the set that a header names has signed it. Returns the signers."""
    height, value = header["height"], block_id(header)
    ensure(header["genesis"] == genesis, "wrong_network", f"the header is of network {header['genesis']}")
    if "solo" in certificate:
        solo = certificate["solo"]
        signed, bitmap, signatures = (solo["height"], solo["value"]), b"\1", [solo["signature"]]
        message = vote_sign_bytes(genesis, "solo", height, 0, value)
    elif "quorum" in certificate:
        quorum = certificate["quorum"]
        signed, bitmap, signatures = (quorum["height"], quorum["value"]), quorum["signers"], quorum["signatures"]
        message = vote_sign_bytes(genesis, "precommit", height, quorum["round"], value)
    else:
        raise VerificationError(
            "unsupported_certificate",
            "this library does not verify proof of work or proof of stake; use `pyralog light`",
        )
    is_for_header = signed == (height, value) and height > 0 and header["seal"] == "empty"
    ensure(is_for_header, "certificate_mismatch", f"the certificate of height {height} is for another block")
    is_named = validators_root(validators) == header["validators_root"]
    ensure(is_named, "validators_mismatch", f"the validators are not those of height {height}")

    bits = int.from_bytes(bitmap, "little")
    members = [member for index, member in enumerate(validators) if bits >> index & 1]
    fits = (
        ("quorum" in certificate or len(validators) == 1)
        and len(bitmap) == (len(validators) + 7) // 8
        and bits.bit_count() == len(members) == len(signatures)
    )
    ensure(fits, "invalid_signers", f"the signers of height {height} do not fit the validator set")
    ensure(has_thirds(members, validators, 2), "no_quorum", f"the signers of height {height} are not a quorum")
    for member, signature in zip(members, signatures, strict=True):
        is_signed = verify_signature(member["key"], message, signature)
        ensure(is_signed, "invalid_signature", f"the certificate of height {height} has an invalid signature")
    return members


def verify_light_block(genesis: str, block: t.LightBlock) -> list[t.Validator]:
    """Verifies that the parts of a light block belong together. Returns the signers."""
    header = block["header"]
    signers = verify_certificate(genesis, header, block["certificate"], block["validators"])
    is_named = validators_root(block["next_validators"]) == header["next_validators_root"]
    ensure(is_named, "validators_mismatch", f"the next validators are not those of height {header['height']}")
    return signers


def has_thirds(signers: list[t.Validator], validators: t.ValidatorSet, thirds: int) -> bool:
    """Reports whether signers have more than a number of thirds of the voting power in a set."""
    keys = {signer["key"] for signer in signers}
    return 3 * total_power(member for member in validators if member["key"] in keys) > thirds * total_power(validators)
