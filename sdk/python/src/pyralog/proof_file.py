"""Offline verification of all kinds of proof files."""

from .chain_proof import ProvedClaim, verify_chain_proof
from .errors import VerificationError
from .generated import codecs
from .range_proof import RANGE_PROOF, verify_range_proof
from .row_proof import ROW_PROOF, ProvedRow, verify_row_proof
from .trust_anchor import TrustAnchor


def verify_proof_file(raw: bytes, anchor: TrustAnchor, verifying_key: str | None = None) -> ProvedClaim | ProvedRow:
    """Verifies a proof file against the trust anchor of height 0, and returns what it proves.

    The caller must check that this is the expected claim. A range proof needs its verifying key, in hex.
    """
    if raw.startswith(b"PYRROW"):
        return verify_row_proof(ROW_PROOF.decode(raw), anchor)
    if not raw.startswith(b"PYRRNG"):
        return verify_chain_proof(codecs.ChainProof.decode(raw), anchor)
    if verifying_key is None:
        raise VerificationError("needs_verifying_key", "a range proof needs the verifying key of its ceremony")
    return verify_range_proof(RANGE_PROOF.decode(raw), anchor, verifying_key)
