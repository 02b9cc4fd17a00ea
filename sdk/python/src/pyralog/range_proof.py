"""Verification of `PYRRNG` files: the proof of a row, with bounds of one hidden column."""

import re
from dataclasses import dataclass
from typing import Any

from . import codec as c
from .cells import format_cell
from .errors import ensure
from .generated.constants import DEVELOPMENT_RANGE_KEY
from .row_proof import ROW_PROOF, ROW_PROOF_BYTES_MAX, ProvedRow, field_hash, verify_row_proof
from .text import from_hex
from .trust_anchor import TrustAnchor

_I64: c.Codec[int] = c.mapped(c.u64, lambda raw: raw - (raw >> 63 << 64), lambda value: value % 2**64)
_PARTS = c.struct({"row": ROW_PROOF, "field": c.u16, "bounds": c.array(_I64, 2), "proof": c.fixed_hex(128)})
RANGE_PROOF = c.bounded(c.file(b"PYRRNG\1\0", _PARTS), ROW_PROOF_BYTES_MAX)


@dataclass(frozen=True)
class ProvedRange(ProvedRow):
    """Row with inclusive bounds of a hidden column, as text. With the development key, anybody can forge them."""

    column: str
    min: str
    max: str
    is_development_key: bool


def verify_range_proof(proof: Any, anchor: TrustAnchor, verifying_key: str) -> ProvedRange:
    """Verifies a decoded range proof offline. `verifying_key` is the key of the circuit `column-range`, in hex."""
    from .groth16 import verify_groth16  # Its library is optional, and slow to import.

    row, index, bounds = verify_row_proof(proof["row"], anchor), proof["field"], proof["bounds"]
    fields = row.versions[0].schema["fields"]
    is_single = len(row.versions) == 1 and index < len(fields) and len(fields[index]) == 1
    ensure(is_single, "invalid_range_proof", "the range is not about one column of one version")
    name, sql_type = fields[index][0]["name"], fields[index][0]["type"]
    is_wide = bool(re.fullmatch(r"bigint|timestamp(\([0-9]\))? with(out)? time zone", sql_type))
    fits = is_wide or (sql_type in ("integer", "date") and all(-(2**31) <= bound < 2**31 for bound in bounds))
    ensure(fits, "invalid_range_proof", f"the bounds do not fit the type {sql_type}")

    high, low = divmod(
        int.from_bytes(from_hex(field_hash(proof["row"]["records"][0]["fields"][index])), "little"), 2**128
    )
    # The circuit compares 8 bytes with the sign bit inverted; a value of 4 bytes ends with the padding.
    offset = 2**63 if is_wide else 2**31 + (0x80 << 32)
    inputs = [low, high, int(is_wide), *(bound + offset for bound in bounds)]
    is_valid = verify_groth16(from_hex(verifying_key), from_hex(proof["proof"]), inputs)
    ensure(is_valid, "invalid_range_proof", "the range proof is forged, or was made with another key")
    lower, upper = (str(format_cell(sql_type, _I64.encode(bound)[: 8 if is_wide else 4])) for bound in bounds)
    return ProvedRange(row.versions, row.current_as_of, name, lower, upper, verifying_key == DEVELOPMENT_RANGE_KEY)
