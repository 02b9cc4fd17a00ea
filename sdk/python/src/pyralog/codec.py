"""Combinators for the canonical encoding (strict Borsh) and the JSON view.

Invariants: each value has one encoding, and a decoder allocates only for bytes that it has read.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, Generic, NoReturn, TypeVar

from .errors import CodecError
from .text import ADDRESS_BYTES, format_address, from_hex, from_utf8, parse_address

T = TypeVar("T")
U = TypeVar("U")
COUNT_MAX = 2**32 - 1


def _require(value: T, condition: object, message: str) -> T:
    if not condition:
        raise CodecError(message)
    return value


class Reader:
    """Cursor over encoded bytes."""

    def __init__(self, raw: bytes | memoryview) -> None:
        self._raw = raw
        self.offset = 0

    @property
    def is_empty(self) -> bool:
        return self.offset == len(self._raw)

    def read(self, count: int) -> bytes:
        start = _require(self.offset, count <= len(self._raw) - self.offset, "the input is truncated")
        self.offset += count
        return bytes(self._raw[start : self.offset])

    def split(self, count: int) -> "Reader":
        """Returns a reader of the next bytes, without copying them."""
        start = _require(self.offset, count <= len(self._raw) - self.offset, "the input is truncated")
        self.offset += count
        return Reader(memoryview(self._raw)[start : self.offset])


@dataclass(frozen=True)
class Codec(Generic[T]):
    """Conversions of one type between values, canonical bytes and JSON."""

    read: Callable[[Reader], T]
    encode: Callable[[T], bytes]
    from_json: Callable[[Any], T]
    to_json: Callable[[T], Any]
    bytes_max: int = COUNT_MAX
    is_optional: bool = False

    def decode(self, raw: bytes) -> T:
        _require(raw, len(raw) <= self.bytes_max, f"the input has {len(raw)} bytes; the limit is {self.bytes_max}")
        reader = Reader(bytes(raw))
        value = self.read(reader)
        return _require(value, reader.is_empty, f"the input has {len(raw) - reader.offset} trailing bytes")


def _leaf(read: Callable[[Reader], T], encode: Callable[[T], bytes]) -> Codec[T]:
    """Defines a type whose values are their own JSON view."""

    def validate(value: T) -> T:
        encode(value)
        return value

    return Codec(read, encode, validate, validate)


def _view(from_json: Callable[[Any], T], to_json: Callable[[T], Any] = lambda value: value) -> Codec[T]:
    """Defines a type that exists only in JSON."""

    def fail(_: object) -> NoReturn:
        raise CodecError("the type has no canonical encoding")

    return Codec(fail, fail, from_json, to_json)


def mapped(inner: Codec[U], from_raw: Callable[[U], T], to_raw: Callable[[T], U]) -> Codec[T]:
    """Defines a type that is encoded as another one."""
    return _leaf(lambda reader: from_raw(inner.read(reader)), lambda value: inner.encode(to_raw(value)))


def checked(inner: Codec[T], is_valid: Callable[[T], object], rule: str) -> Codec[T]:
    """Adds a rule to a type."""
    return Codec(
        lambda reader: _require(value := inner.read(reader), is_valid(value), rule),
        lambda value: _require(inner.encode(value), is_valid(value), rule),
        lambda json: _require(value := inner.from_json(json), is_valid(value), rule),
        inner.to_json,
    )


def bounded(inner: Codec[T], bytes_max: int) -> Codec[T]:
    """Limits the length of an encoding."""
    message = f"the encoding exceeds {bytes_max} bytes"

    def read(reader: Reader) -> T:
        start = reader.offset
        return _require(inner.read(reader), reader.offset - start <= bytes_max, message)

    def encode(value: T) -> bytes:
        return _require(raw := inner.encode(value), len(raw) <= bytes_max, message)

    return replace(inner, read=read, encode=encode, bytes_max=bytes_max)


def integer(bits: int) -> Codec[int]:
    """Unsigned integer that is a number in JSON."""

    def encode(value: int) -> bytes:
        fits = type(value) is int and 0 <= value < 1 << bits
        return _require(value, fits, f"expected an unsigned integer of {bits} bits").to_bytes(bits // 8, "little")

    return _leaf(lambda reader: int.from_bytes(reader.read(bits // 8), "little"), encode)


def _matching(pattern: str, value: str) -> str:
    return _require(value, isinstance(value, str) and re.fullmatch(pattern, value), f"expected a text like {pattern}")


def decimal(bits: int) -> Codec[int]:
    """Unsigned integer that is a decimal string in JSON."""
    inner = integer(bits)
    return replace(
        inner,
        from_json=lambda json: inner.from_json(int(_matching("0|[1-9][0-9]{0,38}", json))),
        to_json=lambda value: str(inner.to_json(value)),
    )


u8, u16, u32, u64 = integer(8), integer(16), integer(32), decimal(64)

boolean: Codec[bool] = mapped(
    u8,
    lambda raw: _require(raw == 1, raw < 2, "expected 0 or 1"),
    lambda value: int(_require(value, isinstance(value, bool), "expected a boolean")),
)


def _read_count(reader: Reader, count_max: int) -> int:
    return _require(count := u32.read(reader), count <= count_max, f"the count is {count}; the limit is {count_max}")


def byte_string(bytes_max: int) -> Codec[bytes]:
    def validate(raw: bytes) -> bytes:
        return _require(raw, isinstance(raw, bytes) and len(raw) <= bytes_max, f"expected at most {bytes_max} bytes")

    return Codec(
        lambda reader: reader.read(_read_count(reader, bytes_max)),
        lambda raw: u32.encode(len(validate(raw))) + raw,
        lambda json: validate(from_hex(json)),
        lambda raw: validate(raw).hex(),
    )


def fixed_hex(length: int) -> Codec[str]:
    """Hash, key or signature. The value is a hex string."""
    return _leaf(
        lambda reader: reader.read(length).hex(),
        lambda value: _require(raw := from_hex(value), len(raw) == length, f"expected {length} bytes in hex"),
    )


def text(pattern: str, bytes_max: int) -> Codec[str]:
    return mapped(
        byte_string(bytes_max),
        lambda raw: _matching(pattern, from_utf8(raw)),
        lambda value: _matching(pattern, value).encode(),
    )


def sequence(item: Codec[T], count_max: int = COUNT_MAX) -> Codec[list[T]]:
    def validate(items: Any) -> list[Any]:
        fits = isinstance(items, list) and len(items) <= count_max
        return list(_require(items, fits, f"expected a list of at most {count_max} items"))

    return Codec(
        lambda reader: [item.read(reader) for _ in range(_read_count(reader, count_max))],
        lambda items: u32.encode(len(validate(items))) + b"".join(map(item.encode, items)),
        lambda json: [item.from_json(value) for value in validate(json)],
        lambda items: [item.to_json(value) for value in validate(items)],
    )


def array(item: Codec[T], count: int) -> Codec[list[T]]:
    """List with a fixed number of items."""
    counted = checked(sequence(item, count), lambda items: len(items) == count, f"expected {count} items")
    return replace(
        counted,
        read=lambda reader: [item.read(reader) for _ in range(count)],
        encode=lambda items: counted.encode(items)[4:],
    )


def option(inner: Codec[T]) -> Codec[T | None]:
    return Codec(
        lambda reader: inner.read(reader) if boolean.read(reader) else None,
        lambda value: b"\0" if value is None else b"\1" + inner.encode(value),
        lambda json: None if json is None else inner.from_json(json),
        lambda value: None if value is None else inner.to_json(value),
    )


def optional(inner: Codec[T]) -> Codec[T]:
    """Field that JSON may omit."""
    return replace(inner, is_optional=True)


def struct(fields: dict[str, Codec[Any]], is_open: bool = False) -> Codec[Any]:
    """Structure with fields in canonical order. Only an open one keeps unknown fields of JSON."""

    def convert(source: Any, direction: str) -> dict[str, Any]:
        _require(source, isinstance(source, dict), "expected a dictionary")
        result = dict(source) if is_open else {}
        for name, codec in fields.items():
            try:
                if name in source:
                    result[name] = getattr(codec, direction)(source[name])
                else:
                    _require(name, codec.is_optional, "the field is missing")
            except CodecError as error:
                raise CodecError(f"{name}: {error}") from None
        return result

    return Codec(
        lambda reader: {name: codec.read(reader) for name, codec in fields.items()},
        lambda value: b"".join(convert(value, "encode").values()),
        lambda json: convert(json, "from_json"),
        lambda value: convert(value, "to_json"),
    )


def variants(cases: dict[str, Codec[Any] | None]) -> Codec[Any]:
    """Variants in the order of their tags. A value is `{name: fields}`, or `name` without fields."""
    names = list(cases)

    def split(value: Any) -> tuple[str, Codec[Any] | None]:
        has_fields = isinstance(value, dict)
        name = next(iter(value)) if has_fields and len(value) == 1 else value
        _require(name, name in names and has_fields == (cases[name] is not None), f"expected one of {names}")
        return name, cases[name]

    def read(reader: Reader) -> Any:
        name = names[_require(tag := u8.read(reader), tag < len(names), f"unknown variant {tag}")]
        return {name: codec.read(reader)} if (codec := cases[name]) else name

    def encode(value: Any) -> bytes:
        name, codec = split(value)
        return u8.encode(names.index(name)) + (codec.encode(value[name]) if codec else b"")

    def convert(value: Any, direction: str) -> Any:
        name, codec = split(value)
        return {name: getattr(codec, direction)(value[name])} if codec else name

    return Codec(read, encode, lambda json: convert(json, "from_json"), lambda value: convert(value, "to_json"))


def tagged(field: str, cases: dict[str, Codec[Any]]) -> Codec[Any]:
    """Variants of a response whose name is in a field."""

    def from_json(json: Any) -> Any:
        _require(json, isinstance(json, dict) and json.get(field) in list(cases), f"unknown {field}")
        return cases[json[field]].from_json(json)

    return _view(from_json)


def canonical(inner: Codec[T]) -> Codec[T]:
    """Value whose JSON view is its canonical encoding in hex."""
    return _view(lambda json: inner.decode(from_hex(json)), lambda value: inner.encode(value).hex())


def file(magic: bytes, inner: Codec[T]) -> Codec[T]:
    """Prefixes an encoding with the magic bytes and the version of a file format."""

    def read(reader: Reader) -> T:
        return inner.read(_require(reader, reader.read(len(magic)) == magic, "unknown file format or version"))

    return replace(inner, read=read, encode=lambda value: magic + inner.encode(value))


address: Codec[str] = _leaf(lambda reader: format_address(reader.read(ADDRESS_BYTES)), parse_address)

percentage: Codec[str] = mapped(
    checked(u16, lambda points: points <= 10_000, "the percentage is above 100%"),
    lambda points: f"{points / 100:g}%",
    lambda value: round(100 * float(_matching(r"(0|[1-9][0-9]{0,2})(\.[0-9]{1,2})?%", value)[:-1])),
)
"""Basis points, written as `2.5%`."""

release: Codec[str] = mapped(
    array(u16, 3),
    lambda parts: ".".join(map(str, parts)),
    lambda value: [int(_matching("0|[1-9][0-9]{0,4}", part)) for part in _matching(".*", value).split(".")],
)
"""Version of a program, written as `1.2.3`."""

string: Codec[str] = _view(lambda json: _require(json, isinstance(json, str), "expected a string"))
json: Codec[Any] = _view(lambda value: value)
