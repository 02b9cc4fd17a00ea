"""Client library of Pyralog. The guide is `docs/src/build/sdk.md`."""

from .block import block_id, certificate_hash, receipts_root, summarize_receipt, validators_root, vote_sign_bytes
from .cells import format_cell
from .chain_proof import (
    ProvedClaim,
    ProvedEvent,
    ProvedJournalEntry,
    ProvedReceipt,
    ProvedState,
    ProvedTransaction,
    verify_chain_proof,
)
from .client import Client, TransactionOptions, end_of_block
from .codec import Codec
from .errors import (
    CodecError,
    DivergenceError,
    PyralogError,
    RpcError,
    TransactionError,
    TransportError,
    VerificationError,
)
from .generated import codecs, types
from .generated.constants import DEVELOPMENT_RANGE_KEY
from .hash import domain_hash
from .keys import SigningKey, address_of, generate_mnemonic, is_strong_key, verify_signature
from .light_client import LightClient
from .merkle import merkle_root
from .proof_file import verify_proof_file
from .range_proof import ProvedRange
from .row_proof import ProvedColumn, ProvedRow, RecordLogAnchor, RowVersion
from .transaction import (
    decode_attributes,
    format_tokens,
    parse_tokens,
    sign_registration,
    sign_transaction,
    signed_transaction_id,
    transaction_id,
    transaction_sign_bytes,
)
from .trust_anchor import TrustAnchor, TrustedState, TrustOptions
from .verifying_client import Verified, VerifyingClient

__all__ = [
    "Client",
    "Codec",
    "CodecError",
    "DEVELOPMENT_RANGE_KEY",
    "DivergenceError",
    "LightClient",
    "ProvedClaim",
    "ProvedColumn",
    "ProvedEvent",
    "ProvedJournalEntry",
    "ProvedRange",
    "ProvedReceipt",
    "ProvedRow",
    "ProvedState",
    "ProvedTransaction",
    "PyralogError",
    "RecordLogAnchor",
    "RowVersion",
    "RpcError",
    "SigningKey",
    "TransactionError",
    "TransactionOptions",
    "TransportError",
    "TrustAnchor",
    "TrustOptions",
    "TrustedState",
    "VerificationError",
    "Verified",
    "VerifyingClient",
    "address_of",
    "block_id",
    "certificate_hash",
    "codecs",
    "decode_attributes",
    "domain_hash",
    "end_of_block",
    "format_cell",
    "format_tokens",
    "generate_mnemonic",
    "is_strong_key",
    "merkle_root",
    "parse_tokens",
    "receipts_root",
    "sign_registration",
    "sign_transaction",
    "signed_transaction_id",
    "summarize_receipt",
    "transaction_id",
    "transaction_sign_bytes",
    "types",
    "validators_root",
    "verify_chain_proof",
    "verify_proof_file",
    "verify_signature",
    "vote_sign_bytes",
]
