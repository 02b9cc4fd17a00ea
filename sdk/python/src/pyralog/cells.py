"""PostgreSQL's text form of cells, the stored form of SQL values."""

import json
import math
import re
import struct
from collections.abc import Callable
from ctypes import c_float
from datetime import date, timedelta
from decimal import Decimal
from io import StringIO
from uuid import UUID

from .codec import COUNT_MAX, Reader, byte_string, u8, u16, u32
from .errors import CodecError
from .text import from_utf8

_DAY = 86_400_000_000
_IMPLIED_ZEROS_MAX = 1_000
"""Maximum number of zeros that a numeric cell implies. Too high: a short file has a huge text."""
_NUMERIC_BYTES_MAX = 65_536
_TEXT_LENGTH_MAX = 16 * 1024 * 1024
"""Maximum length of a cell and of its text. Too high: a list of short numbers exhausts the memory."""
_JSON_DEPTH_MAX = 512
_ARRAY_DIMENSIONS_MAX = 6
_SIZED = byte_string(COUNT_MAX)


def _write(output: StringIO, text: str) -> None:
    if output.tell() + len(text) > _TEXT_LENGTH_MAX:
        raise CodecError("the text is too long")
    output.write(text)


def _signed(cell: bytes) -> int:
    return int.from_bytes(cell, "little", signed=True)


def _float(cell: bytes) -> str:
    is_single = len(cell) == 4
    (value,) = struct.unpack("<f" if is_single else "<d", cell)
    if not math.isfinite(value):
        return json.dumps(value)
    texts = (f"{value:.{decimals}e}" for decimals in range(17))
    shortest = next(text for text in texts if (c_float(float(text)).value if is_single else float(text)) == value)
    return f"{Decimal(shortest):f}" if -4 <= int(shortest.split("e")[1]) < (6 if is_single else 15) else shortest


def _numeric(cell: bytes) -> str:
    reader = Reader(cell)
    head = u16.read(reader)
    if special := {0x8000: "-Infinity", 0x8001: "Infinity", 0x8002: "NaN"}.get(head):
        return special
    scale, zeros = head & 0x3FFF, u32.read(reader) if head & 0x4000 else 0
    if head & 0x8000 or max(zeros, scale) > _IMPLIED_ZEROS_MAX or len(cell) > _NUMERIC_BYTES_MAX:
        raise CodecError("invalid numeric")
    sign, digits, _ = Decimal(_signed(cell[reader.offset :]) * 10**zeros).as_tuple()
    return f"{Decimal((sign, digits, -scale)):f}"


def _infinite(cell: bytes) -> str | None:
    limit = 1 << 8 * len(cell) - 1
    return {-limit: "-infinity", limit - 1: "infinity"}.get(_signed(cell))


def _date(days: int, time: str = "") -> str:
    # The calendar repeats every 400 years, and `date` covers fewer years than SQL.
    cycles, days = divmod(days, 146_097)
    day = date(1970, 1, 1) + timedelta(days)
    year = day.year + 400 * cycles
    return f"{year:04}-{day:%m-%d}{time}" if year > 0 else f"{1 - year:04}-{day:%m-%d}{time} BC"


def _time(microseconds: int) -> str:
    seconds, fraction = divmod(microseconds, 1_000_000)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}" + f".{fraction:06}".rstrip(".0")


def _timestamp(cell: bytes, zone: str = "") -> str:
    days, time = divmod(_signed(cell), _DAY)
    return _infinite(cell) or _date(days, f" {_time(time)}{zone}")


def _interval(cell: bytes) -> str:
    months, days, time = struct.unpack("<iiq", cell)
    years = int(months / 12)
    parts, plus = [], ""  # A positive part has a sign only after a negative one.
    for count, unit in (years, "year"), (months - 12 * years, "mon"), (days, "day"):
        if count:
            parts.append(f"{plus if count > 0 else ''}{count} {unit}{'' if count == 1 else 's'}")
            plus = "+" if count < 0 else ""
    if time or not parts:
        parts.append(("-" if time < 0 else plus) + _time(abs(time)))
    return " ".join(parts)


def _json_string(reader: Reader) -> str:
    return json.dumps(from_utf8(_SIZED.read(reader)), ensure_ascii=False)


def _json(cell: bytes) -> str:
    output = StringIO()
    _write_json(output, Reader(cell), 0)
    return output.getvalue()


def _write_json(output: StringIO, reader: Reader, depth: int) -> None:
    kind = u8.read(reader)
    if kind > 6 or depth > _JSON_DEPTH_MAX:
        raise CodecError("invalid jsonb")
    if kind < 3:
        return _write(output, ["null", "false", "true"][kind])
    if kind < 5:
        return _write(output, _numeric(reader.read(u16.read(reader))) if kind == 3 else _json_string(reader))
    content = reader.split(u32.read(reader))
    _write(output, "{" if kind == 6 else "[")
    while not content.is_empty:
        if content.offset:
            _write(output, ", ")
        if kind == 6:
            _write(output, _json_string(content) + ": ")
        _write_json(output, content, depth + 1)
    _write(output, "}" if kind == 6 else "]")


def _array(reader: Reader, length: int | None, to_text: Callable[[bytes], str]) -> str:
    count, has_null = reader.read(2)
    dimensions = [(u32.read(reader), _signed(reader.read(4))) for _ in range(count)]
    if count > _ARRAY_DIMENSIONS_MAX or any(size == 0 for size, _ in dimensions):
        raise CodecError("invalid array")
    if count == 0:
        return "{}"
    output = StringIO()

    def write_level(level: int) -> None:
        if level < count:
            for index in range(dimensions[level][0]):
                _write(output, "," if index else "{")
                write_level(level + 1)
            return _write(output, "}")
        if has_null and not u8.read(reader):
            return _write(output, "NULL")
        text = to_text(_SIZED.read(reader) if length is None else reader.read(length))
        needs_quotes = text.upper() in ("", "NULL") or re.search(r'[{},"\\ \t\n\r\v\f]', text)
        _write(output, '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' if needs_quotes else text)

    if any(lower != 1 for _, lower in dimensions):
        _write(output, "".join(f"[{lower}:{lower + size - 1}]" for size, lower in dimensions) + "=")
    write_level(0)
    return output.getvalue()


_FORMATS: dict[str, tuple[int | None, Callable[[bytes], str]]] = {
    "smallint": (2, lambda cell: str(_signed(cell))),
    "integer": (4, lambda cell: str(_signed(cell))),
    "bigint": (8, lambda cell: str(_signed(cell))),
    "real": (4, _float),
    "double precision": (8, _float),
    "numeric": (None, _numeric),
    "boolean": (1, lambda cell: "t" if cell[0] else "f"),
    "bytea": (None, lambda cell: "\\x" + cell.hex()),
    "date": (4, lambda cell: _infinite(cell) or _date(_signed(cell))),
    "time without time zone": (8, lambda cell: _time(_signed(cell))),
    "timestamp without time zone": (8, _timestamp),
    "timestamp with time zone": (8, lambda cell: _timestamp(cell, "+00")),
    "interval": (16, _interval),
    "uuid": (16, lambda cell: str(UUID(bytes=cell))),
    "jsonb": (None, _json),
}
"""Length of the cells of each type (`None` if it varies), and their formatter."""


def format_cell(sql_type: str, cell: bytes) -> str | None:
    """Returns the text of a cell of an SQL type, or `None` if it is malformed or huge."""
    name = re.sub("^interval .*", "interval", re.sub(r"\([0-9,-]+\)|\[\]$", "", sql_type))
    # Text types and enums are stored as UTF-8.
    length, to_text = _FORMATS.get(name, (None, from_utf8))
    if len(cell) > _TEXT_LENGTH_MAX:
        return None
    try:
        if sql_type.endswith("[]"):
            return _array(Reader(cell), length, to_text)
        text = to_text(cell) if length in (None, len(cell)) else None
        return text if text is not None and len(text) <= _TEXT_LENGTH_MAX else None
    except CodecError:
        return None
