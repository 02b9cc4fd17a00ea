"""Verification of `PYRROW` files: column → record → record log → anchor on the chain."""

import re
from collections import deque
from dataclasses import dataclass, replace
from typing import Any, Literal

from . import codec as c
from .cells import format_cell
from .chain_proof import ProvedState, read_journal, verify_chain_proof
from .errors import VerificationError, ensure
from .generated import codecs
from .generated import types as t
from .hash import domain_hash, hash_padded
from .merkle import peaks_root, verify_inclusion
from .rules import is_ascending
from .trust_anchor import TrustAnchor

ROW_PROOF_BYTES_MAX = 64 * 1024 * 1024
_PART_COUNT_MAX = 16_384
_FIELD_COUNT_MAX = 2_046
_COLUMN_COUNT_MAX = 1_048_576
"""Maximum columns in all records of a file. Too high: hidden columns make a short file use much memory."""
_INLINE_BYTES_MAX = 1_024
"""Maximum length of a cell in a field; longer cells appear as their hash."""
_LATEST_RECORDS_TABLE = 6
_CHUNK_BITS = 2_048

_LABEL = "(?s).+"
_COLUMN = c.struct({"name": c.text(_LABEL, 63), "type": c.text(_LABEL, 160), "key_position": c.u16})
# End of the name of a journal that continues another one after a restore.
_FORK = re.compile(r"\.[0-9a-f]{4}\.(0|[0-9a-f]{4})\.(0|[1-9][0-9]*)\Z")
_SCHEMA = c.struct(
    {
        "cluster": codecs.Hash,
        "database": c.text(_LABEL, 63),
        "table": c.text(_LABEL, 127),
        "table_id": c.u32,
        "version": c.u32,
        "fields": c.sequence(c.sequence(_COLUMN, _FIELD_COUNT_MAX), _FIELD_COUNT_MAX),
    }
)
_HEAD = c.struct(
    {
        "operation": c.variants({"insert": None, "update": None, "delete": None}),
        "ends_transaction": c.boolean,
        "schema": codecs.Hash,
        "transaction": c.u64,
        "time": c.u64,
        "previous": c.u64,  # Index of the previous record of the row plus 1; 0 if there is none.
    }
)
_SHOWN = c.struct({"salt": c.fixed_hex(16), "columns": c.byte_string(_FIELD_COUNT_MAX * (5 + _INLINE_BYTES_MAX))})
_VALUE = c.variants(
    {"null": None, "cell": c.byte_string(_INLINE_BYTES_MAX), "long": c.struct({"length": c.u64, "hash": codecs.Hash})}
)
_FIELDS = c.sequence(c.variants({"shown": _SHOWN, "hidden": codecs.Hash}), _FIELD_COUNT_MAX)
_RECORD = c.struct({"anchor": c.u16, "inclusion": codecs.InclusionProof, "head": _HEAD, "fields": _FIELDS})
_LATEST = c.struct({"commitment": _RECORD, "chunk": c.fixed_hex(256), "inclusion": codecs.InclusionProof})
_PARTS = c.struct(
    {
        "anchors": c.sequence(codecs.ChainProof, _PART_COUNT_MAX),
        "schemas": c.sequence(_SCHEMA, _PART_COUNT_MAX),
        "records": c.sequence(_RECORD, _PART_COUNT_MAX),
        "long_values": c.sequence(c.byte_string(ROW_PROOF_BYTES_MAX), _PART_COUNT_MAX),
        "latest": c.option(_LATEST),
    }
)
ROW_PROOF = c.bounded(c.file(b"PYRROW\1\0", _PARTS), ROW_PROOF_BYTES_MAX)


@dataclass(frozen=True)
class ProvedColumn:
    """Column of a row. A shown one has its `cell`; a long value that the file omits has only its `hash`."""

    name: str
    type: str
    key_position: int
    state: Literal["hidden", "null", "shown", "hashed"] = "hidden"
    cell: bytes | None = None
    hash: str | None = None

    @property
    def text(self) -> str | None:
        """PostgreSQL's text form of the cell; `None` if there is none, or if it is malformed or huge."""
        return None if self.cell is None else format_cell(self.type, self.cell)


@dataclass(frozen=True)
class RecordLogAnchor:
    """State of a record log on the chain. Compare `owner` with the one that you expect."""

    journal: str
    owner: t.Address
    keeper: t.Address
    count: int
    root: str
    height: int
    time: int


@dataclass(frozen=True)
class RowVersion:
    """Record `index` of a record log. `head` has its `operation` and `time`, `schema` its `table`."""

    index: int
    head: dict[str, Any]
    schema: dict[str, Any]
    columns: list[ProvedColumn]
    anchor: RecordLogAnchor


@dataclass(frozen=True)
class ProvedRow:
    """Versions of a row, the latest first. The database claims that at `current_as_of` no later one existed."""

    versions: list[RowVersion]
    current_as_of: int | None


def field_hash(field: Any) -> str:
    if "hidden" in field:
        return str(field["hidden"])
    return hash_padded("record field", bytes.fromhex(field["shown"]["salt"]) + field["shown"]["columns"]).hex()


def _check(condition: object, message: str) -> None:
    ensure(condition, "invalid_row_proof", message)


def verify_row_proof(proof: Any, trust: TrustAnchor) -> ProvedRow:
    """Verifies a decoded proof of a row offline, against the trust anchor of height 0."""
    anchors = [_verify_anchor(anchor, trust) for anchor in proof["anchors"]]
    hashes = [domain_hash("schema", _SCHEMA.encode(schema)).hex() for schema in proof["schemas"]]
    schemas = dict(zip(hashes, proof["schemas"], strict=True))
    _check(is_ascending(anchor.count for anchor in anchors), "the anchors are out of order")
    _check(is_ascending(hashes) and all(map(_is_valid_schema, schemas.values())), "a schema is invalid or out of order")
    journals = {anchor.journal for anchor in anchors}
    first = {_FORK.sub("", name) for name in journals} | {"database." + s["cluster"][:32] for s in schemas.values()}
    _check(len(journals) == len(first) == 1, "the anchors and schemas are not of one database")

    latest = proof["latest"]
    records = proof["records"] + ([latest["commitment"]] if latest else [])
    used = {record["anchor"] for record in records}, {record["head"]["schema"] for record in records}
    _check(used == (set(range(len(anchors))), set(schemas)), "the records do not use exactly the anchors and schemas")
    widths = {digest: sum(map(len, schema["fields"])) for digest, schema in schemas.items()}
    count = sum(widths[record["head"]["schema"]] for record in records)
    message = f"the records have {count} columns; the limit is {_COLUMN_COUNT_MAX}; prove fewer versions"
    ensure(count <= _COLUMN_COUNT_MAX, "too_many_columns", message)
    long_values = deque((domain_hash("record value", cell).hex(), cell) for cell in proof["long_values"])

    def verify_record(record: Any) -> RowVersion:
        anchor, schema, fields = anchors[record["anchor"]], schemas[record["head"]["schema"]], record["fields"]
        _check(len(fields) == len(schema["fields"]), "a record does not have the fields of its schema")
        leaf = _HEAD.encode(record["head"]) + c.sequence(codecs.Hash).encode([field_hash(field) for field in fields])
        verify_inclusion(record["inclusion"], anchor.root, leaf)
        columns = []
        for field, definitions in zip(fields, schema["fields"], strict=True):
            columns += _read_columns(field, [ProvedColumn(**column) for column in definitions], long_values)
        return RowVersion(record["inclusion"]["index"], record["head"], schema, columns, anchor)

    _check(proof["records"], "the file has no records")
    versions: list[RowVersion] = []
    for version in map(verify_record, proof["records"]):
        is_history = not versions or _is_predecessor(version, versions[-1])
        _check(is_history, "the records are not consecutive versions of one row")
        versions.append(version)
    current_as_of = _verify_latest(latest, verify_record(latest["commitment"]), versions[0]) if latest else None
    _check(not long_values, "the file has long values that no record uses")
    return ProvedRow(versions, current_as_of)


def _verify_anchor(proof: t.ChainProof, trust: TrustAnchor) -> RecordLogAnchor:
    claim = verify_chain_proof(proof, trust)
    if not isinstance(claim, ProvedState):
        raise VerificationError("invalid_row_proof", "an anchor is not a state proof")
    name, journal = read_journal(claim.key, claim.value)
    writers, entries, header = journal["writers"], journal["entries"], claim.header
    if isinstance(writers, str):
        raise VerificationError("invalid_row_proof", "the journal of an anchor has no keeper")
    owner, root = journal["owner"], peaks_root(entries)
    return RecordLogAnchor(name, owner, writers["keeper"], entries["count"], root, header["height"], header["time"])


def _is_valid_schema(schema: Any) -> bool:
    names = [column["name"] for field in schema["fields"] for column in field]
    return 0 < len(names) == len(set(names)) <= _FIELD_COUNT_MAX and all(schema["fields"])


def _read_columns(field: Any, columns: list[ProvedColumn], long_values: deque[tuple[str, bytes]]) -> list[ProvedColumn]:
    def read(column: ProvedColumn, value: Any) -> ProvedColumn:
        if value == "null":
            return replace(column, state="null")
        if "cell" in value:
            return replace(column, state="shown", cell=value["cell"])
        length, digest = value["long"]["length"], value["long"]["hash"]
        _check(length > _INLINE_BYTES_MAX, "a short value appears as its hash")
        if not long_values or long_values[0][0] != digest:
            return replace(column, state="hashed", hash=digest)
        _, cell = long_values.popleft()
        _check(len(cell) == length, "a long value has the wrong length")
        return replace(column, state="shown", cell=cell)

    if "hidden" in field:
        return columns
    return list(map(read, columns, c.array(_VALUE, len(columns)).decode(field["shown"]["columns"])))


def _is_predecessor(older: RowVersion, newer: RowVersion) -> bool:
    def shown_key(version: RowVersion) -> dict[int, object]:
        key = [column for column in version.columns if column.key_position and column.state != "hidden"]
        return {column.key_position: (column.cell, column.hash) for column in key}

    key = shown_key(newer)
    return (
        newer.head["previous"] == older.index + 1
        and newer.schema["table_id"] == older.schema["table_id"]
        and all(key.get(position, value) == value for position, value in shown_key(older).items())
    )


def _verify_latest(proof: Any, commitment: RowVersion, version: RowVersion) -> int:
    """Verifies the bit that marks a version as the latest. Returns the time of that claim."""
    cells = [column.cell or b"" for column in commitment.columns]
    is_commitment = (
        commitment.schema["table_id"] == _LATEST_RECORDS_TABLE
        and commitment.head["operation"] != "delete"
        and len(cells) == 2
        and cells[0] == c.u64.encode(commitment.index)
    )
    _check(is_commitment, "the record is not a commitment to the latest records")
    chunk = bytes.fromhex(proof["chunk"])
    verify_inclusion(proof["inclusion"], cells[1].hex(), chunk)
    is_latest = (
        version.head["operation"] != "delete"
        and version.index < commitment.index
        and proof["inclusion"]["index"] == version.index // _CHUNK_BITS
        and int.from_bytes(chunk, "little") >> version.index % _CHUNK_BITS & 1
    )
    _check(is_latest, f"record {version.index} is not the latest version of its row")
    return int(commitment.head["time"])
