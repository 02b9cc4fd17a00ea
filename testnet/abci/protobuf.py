"""Minimal Protobuf codec: varints and length-delimited fields."""

import io


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def delimited(data):
    return varint(len(data)) + data


def field(tag, value):
    """Encodes an integer or bytes."""
    return varint(tag << 3) + varint(value) if isinstance(value, int) else varint(tag << 3 | 2) + delimited(value)


def read_varint(stream):
    if not (byte := stream.read(1)):
        raise OSError("unexpected end of a message")
    return byte[0] if byte[0] < 0x80 else byte[0] & 0x7F | read_varint(stream) << 7


def decode(data):
    """Returns the fields of a message by tag."""
    stream, fields = io.BytesIO(data), {}
    while stream.tell() < len(data):
        key, number = read_varint(stream), read_varint(stream)
        fields[key >> 3] = stream.read(number) if key & 7 == 2 else number
    return fields
