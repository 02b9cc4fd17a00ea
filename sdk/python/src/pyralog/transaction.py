"""Ids and signatures of transactions, amounts, and the attributes of events."""

import re
from typing import Any

from .codec import Codec, byte_string
from .errors import CodecError, TransactionError
from .generated import codecs
from .generated import types as t
from .hash import domain_hash
from .keys import SigningKey

_DECIMALS = 9
_ATTRIBUTE_CODECS: dict[str, Codec[Any]] = {
    **dict.fromkeys(["from", "to", "owner", "keeper", "validator"], codecs.Address),
    **dict.fromkeys(["namespace", "journal", "rollup", "auction", "log"], codecs.Name),
    **dict.fromkeys(["digest", "root"], codecs.Hash),
    "amount": codecs.Amount,
    "index": codecs.LeafIndex,
    "count": codecs.LeafCount,
    "proposal": codecs.ProposalId,
    "account": codecs.RollupAccountId,
    "statement": codecs.StatementId,
    "option": codecs.VoteOption,
    "key": byte_string(256),
}


def parse_tokens(text: str) -> int:
    """Converts tokens, such as `"1.5"`, to smallest units."""
    match = re.fullmatch(r"(0|[1-9][0-9]*)(?:\.([0-9]{1,9}))?", text)
    if not match:
        raise CodecError(f"invalid amount {text}: expected tokens with up to nine decimals")
    return int(match[1] + (match[2] or "").ljust(_DECIMALS, "0"))


def format_tokens(units: int) -> str:
    tokens, fraction = divmod(units, 10**_DECIMALS)
    return f"{tokens}.{fraction:0{_DECIMALS}}".rstrip("0").rstrip(".")


def transaction_id(body: t.TransactionBody) -> t.TransactionId:
    return domain_hash("transaction body", codecs.TransactionBody.encode(body)).hex()


def signed_transaction_id(transaction: t.Transaction) -> str:
    parts = transaction_id(transaction["body"]) + transaction["signature"]
    return domain_hash("signed transaction", bytes.fromhex(parts)).hex()


def transaction_sign_bytes(body: t.TransactionBody) -> bytes:
    return b"pyralog transaction v1\0" + codecs.TransactionBody.encode(body)


def sign_transaction(body: t.TransactionBody, key: SigningKey) -> t.Transaction:
    if body["sender"] != key.public_key:
        raise TransactionError("wrong_key", f"the sender is {body['sender']}, not {key.public_key}")
    return {"body": body, "signature": key.sign(transaction_sign_bytes(body))}


def sign_registration(genesis: t.GenesisHash, name: str, key: SigningKey, operator: t.Address) -> t.Registration:
    """Signs the registration of a validator with its consensus key."""
    registration: t.Registration = {"name": name, "key": key.public_key, "operator": operator, "signature": "00" * 64}
    fields = codecs.GenesisHash.encode(genesis) + codecs.Registration.encode(registration)[:-64]
    registration["signature"] = key.sign(b"pyralog validator registration v1\0" + fields)
    return registration


def decode_attributes(event: t.Event) -> dict[str, Any]:
    """Decodes the known attributes of an event, and omits the others."""
    values = {attribute["name"]: attribute["value"] for attribute in event["attributes"]}
    return {name: _ATTRIBUTE_CODECS[name].decode(raw) for name, raw in values.items() if name in _ATTRIBUTE_CODECS}
