#!/usr/bin/env python3
"""Verifies proof files of database rows, without the programs of Pyralog.

    python3 verify_row.py row.proof net.toml

It follows the specification (pages "Records", "Merkle trees", "Blocks" and "Encoding") and needs
only Python 3.11. Compare the printed genesis hash and owner with ones that you trust.
"""

import hashlib
import re
import sys
import tomllib
import uuid


class InvalidProof(Exception):
    pass


def check(holds, problem):
    if not holds:
        raise InvalidProof(problem)


# BLAKE3 in key-derivation mode.

INITIAL = [0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19]
PERMUTATION = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8]
COLUMNS_AND_DIAGONALS = [(i, 4 + i, 8 + i, 12 + i) for i in range(4)] + [
    (i, 4 + (i + 1) % 4, 8 + (i + 2) % 4, 12 + (i + 3) % 4) for i in range(4)
]
CHUNK_START, CHUNK_END, PARENT, ROOT, DERIVE_CONTEXT, DERIVE_MATERIAL = 1, 2, 4, 8, 32, 64
MASK = 0xFFFFFFFF


def compress(chaining, block, counter, length, flags):
    state = chaining + INITIAL[:4] + [counter & MASK, counter >> 32, length, flags]
    message = [int.from_bytes(block[i : i + 4], "little") for i in range(0, 64, 4)]
    for _ in range(7):
        for step, (a, b, c, d) in enumerate(COLUMNS_AND_DIAGONALS):
            for word, right, left in ((message[2 * step], 16, 12), (message[2 * step + 1], 8, 7)):
                state[a] = (state[a] + state[b] + word) & MASK
                turned = state[d] ^ state[a]
                state[d] = (turned >> right | turned << (32 - right)) & MASK
                state[c] = (state[c] + state[d]) & MASK
                turned = state[b] ^ state[c]
                state[b] = (turned >> left | turned << (32 - left)) & MASK
        message = [message[i] for i in PERMUTATION]
    return [state[i] ^ state[i + 8] for i in range(8)]


def to_bytes(chaining):
    return b"".join(word.to_bytes(4, "little") for word in chaining)


def blake3(key, data, flags, counter=0, root=ROOT):
    if len(data) > 1024:
        left = 1024 << ((len(data) - 1) // 1024).bit_length() - 1
        children = blake3(key, data[:left], flags, counter, 0)
        children += blake3(key, data[left:], flags, counter + left // 1024, 0)
        return to_bytes(compress(key, children, 0, 64, flags | PARENT | root))
    chaining = key
    blocks = [data[i : i + 64] for i in range(0, len(data), 64)] or [b""]
    for index, block in enumerate(blocks):
        start = 0 if index else CHUNK_START
        end = CHUNK_END | root if index == len(blocks) - 1 else 0
        chaining = compress(chaining, block.ljust(64, b"\0"), counter, len(block), flags | start | end)
    return to_bytes(chaining)


KEYS = {}


def derive(context, data):
    if context not in KEYS:
        key = blake3(INITIAL, context.encode(), DERIVE_CONTEXT)
        KEYS[context] = [int.from_bytes(key[i : i + 4], "little") for i in range(0, 32, 4)]
    return blake3(KEYS[context], data, DERIVE_MATERIAL)


def chain_hash(name, data):
    return derive(f"pyralog 2026-11-21 {name} v1", data)


def record_hash(name, data):
    return derive(f"pyralog 2026-12-18 {name} v1", data)


# Ed25519 by ZIP-215.

P = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
ROOT_OF_MINUS_ONE = pow(2, (P - 1) // 4, P)


def point(encoded):
    number = int.from_bytes(encoded, "little")
    sign, y = number >> 255, (number & (1 << 255) - 1) % P
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if (x * x - square) % P:
        x = x * ROOT_OF_MINUS_ONE % P
    check((x * x - square) % P == 0, "a key or signature is not a point of the curve")
    if x & 1 != sign:
        x = -x % P
    return x, y, 1, x * y % P


def add(one, two):
    a = (one[1] - one[0]) * (two[1] - two[0]) % P
    b = (one[1] + one[0]) * (two[1] + two[0]) % P
    c, d = 2 * one[3] * two[3] * D % P, 2 * one[2] * two[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def multiply(number, base):
    result = (0, 1, 1, 0)
    while number:
        if number & 1:
            result = add(result, base)
        base, number = add(base, base), number >> 1
    return result


BASE = point((4 * pow(5, -1, P) % P).to_bytes(32, "little"))


def is_signature(key, message, signature):
    first, s = signature[:32], int.from_bytes(signature[32:], "little")
    k = int.from_bytes(hashlib.sha512(first + key + message).digest(), "little") % ORDER
    left = multiply(8 * s, BASE)
    right = multiply(8, add(point(first), multiply(k, point(key))))
    same_x = (left[0] * right[2] - right[0] * left[2]) % P == 0
    return s < ORDER and same_x and (left[1] * right[2] - right[1] * left[2]) % P == 0


# Encoding.


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        check(self.at + count <= len(self.data), "the file is truncated")
        self.at += count
        return self.data[self.at - count : self.at]

    def number(self, size):
        return int.from_bytes(self.take(size), "little")

    def bytes(self):
        return self.take(self.number(4))

    def text(self):
        try:
            return self.bytes().decode()
        except UnicodeDecodeError:
            raise InvalidProof("a name is not UTF-8") from None

    def list(self, read):
        return [read(self) for _ in range(self.number(4))]

    def hash(self):
        return self.take(32)

    def end(self):
        check(self.at == len(self.data), "bytes follow the data")


def number(size, value):
    return value.to_bytes(size, "little")


# Merkle trees.


def padded(data):
    return data + b"\x80" + bytes(-(len(data) + 1) % 64)


def leaf_hash(record):
    return chain_hash("merkle leaf", padded(record))


def node_hash(left, right):
    return chain_hash("merkle node", left + right)


def list_root(count, tree_root):
    return chain_hash("merkle root", number(8, count) + tree_root)


def root_of_path(node, index, count, path):
    """Follows an inclusion path of RFC 6962, section 2.1.1, from the leaf to the root."""
    check(index < count, "an index is beyond the end of its list")
    last = count - 1
    for sibling in path:
        check(last, "an inclusion path is too long")
        if index % 2 or index == last:
            node = node_hash(sibling, node)
            while index % 2 == 0 and index:
                index, last = index // 2, last // 2
        else:
            node = node_hash(node, sibling)
        index, last = index // 2, last // 2
    check(last == 0, "an inclusion path is too short")
    return node


def whole_root(records):
    def tree(leaves):
        if len(leaves) == 1:
            return leaves[0]
        left = 1 << (len(leaves) - 1).bit_length() - 1
        return node_hash(tree(leaves[:left]), tree(leaves[left:]))

    return list_root(len(records), tree([leaf_hash(record) for record in records]))


# The chain.


def address(key):
    return chain_hash("address", key)[:20]


def read_validators(document):
    """Returns keys and voting powers in the order of their addresses."""
    entries = tomllib.loads(document)["validators"]
    members = [(bytes.fromhex(entry["public_key"]), int(str(entry["stake"]).split(".")[0])) for entry in entries]
    return sorted(members, key=lambda member: address(member[0]))


def read_header(reader):
    """Reads a header and its certificate."""
    start = reader.at
    check(reader.number(1) == 0, "unknown version of a header")
    header = {"genesis": reader.hash(), "height": reader.number(8), "time": reader.number(8)}
    reader.take(32 + 20 + 3 * 32)
    for name in "state", "receipts", "validators", "next_validators", "parameters":
        header[name] = reader.hash()
    reader.take(4 + 4 + 32)
    check(reader.number(1) == 0, "unknown seal of a header")
    block = chain_hash("header", reader.data[start : reader.at])
    kind, signed_height = reader.number(1), reader.number(8)
    check(kind <= 1, "unknown kind of certificate")
    check(signed_height == header["height"], "the certificate is for another height")
    round_number = reader.take(4) if kind else bytes(4)
    check(reader.hash() == block, "the certificate is for another block")
    vote = b"pyralog vote v1\0" + header["genesis"] + bytes([2 if kind else 0])
    header["vote"] = vote + number(8, signed_height) + round_number + b"\1" + block
    header["bitmap"] = reader.bytes() if kind else None
    header["signatures"] = reader.list(lambda reader: reader.take(64)) if kind else [reader.take(64)]
    return header


def read_set(reader):
    members = reader.list(lambda reader: (reader.take(32), reader.number(8)))
    addresses = [address(key) for key, _ in members]
    check(members and addresses == sorted(set(addresses)), "a validator set is invalid")
    return members


def set_root(validators):
    return whole_root([key + number(8, power) for key, power in validators])


def read_anchor(reader, validators):
    """Verifies the proof of a journal's state, and returns this state."""
    magic, version = reader.take(6), reader.number(2)
    check(magic == b"PYRPRF" and version in (1, 2), "an anchor is not a proof file of version 1 or 2")
    check(reader.number(1) == 0, "an anchor is not about the state")
    key = reader.bytes()
    check(reader.number(1) == 0, "an anchor shows no value")
    value, siblings = reader.bytes(), reader.list(Reader.hash)
    header = read_header(reader)
    genesis, height, time, state_root = (header[name] for name in ("genesis", "height", "time", "state"))

    place = chain_hash("state key", key)
    node = chain_hash("state leaf", place + chain_hash("state value", value))
    for depth in reversed(range(len(siblings))):
        is_right = place[depth // 8] >> (7 - depth % 8) & 1
        pair = (siblings[depth], node) if is_right else (node, siblings[depth])
        node = chain_hash("state node", b"".join(pair))
    check(node == state_root, "the journal is not in the state of the block")

    trusted, last_height = validators, -1
    if version == 2:
        read_transition = lambda reader: (read_header(reader), read_set(reader), read_set(reader))
        for earlier, signers, successors in reader.list(read_transition):
            check(earlier["genesis"] == genesis, "a change of validators is of another network")
            check(last_height < earlier["height"] < height, "the changes of validators are not in order")
            check(set_root(successors) == earlier["next_validators"], "a block names other successors")
            verify_certificate(earlier, signers, trusted)
            trusted, last_height = successors, earlier["height"]
        validators = read_set(reader)
    verify_certificate(header, validators, trusted)

    name = Reader(key)
    check(name.number(1) == 4, "an anchor is not about a journal")
    name = name.text()
    state = Reader(value)
    owner = state.take(20)
    check(state.number(1) == 2, "the journal has no keeper")
    keeper, count, peaks = state.take(20), state.number(8), state.list(Reader.hash)
    state.end()
    check(len(peaks) == count.bit_count() > 0, "the journal is empty or damaged")
    tree = peaks[-1]
    for peak in reversed(peaks[:-1]):
        tree = node_hash(peak, tree)
    return {
        "genesis": genesis, "height": height, "time": time, "journal": name, "owner": owner,
        "keeper": keeper, "count": count, "root": list_root(count, tree),
    }


def verify_certificate(header, validators, trusted):
    """Checks that the signers of a header are a quorum of its validators, and of the trusted ones."""
    check(set_root(validators) == header["validators"], "the block has other validators than the genesis document")
    bitmap, signatures = header["bitmap"], header["signatures"]
    if bitmap is None:
        check(len(validators) == 1, "one signature is not enough")
        bitmap = b"\1"
    check(len(bitmap) == (len(validators) + 7) // 8, "the bitmap does not fit the validators")
    signers = [key for index, (key, _) in enumerate(validators) if bitmap[index // 8] >> index % 8 & 1]
    check(len(signatures) == len(signers) == sum(byte.bit_count() for byte in bitmap), "wrong number of signatures")
    for key, signature in zip(signers, signatures):
        check(is_signature(key, header["vote"], signature), "the signature of a validator is invalid")
    for members in validators, trusted:
        signed = sum(power for key, power in members if key in signers)
        check(3 * signed > 2 * sum(power for _, power in members), "validators with too little power have signed")


# Rows.


def read_schema(reader):
    start = reader.at
    schema = {"cluster": reader.hash(), "database": reader.text(), "table": reader.text(), "id": reader.take(8)}
    column = lambda reader: (reader.text(), reader.text(), reader.number(2))
    schema["fields"] = reader.list(lambda reader: reader.list(column))
    names = [name for field in schema["fields"] for name, _, _ in field]
    check(names and all(schema["fields"]) and len(set(names)) == len(names), "a schema is invalid")
    return record_hash("schema", reader.data[start : reader.at]), schema


def read_field(reader):
    tag = reader.number(1)
    check(tag <= 1, "unknown kind of field")
    if tag:
        return reader.hash(), None
    salt, columns = reader.take(16), reader.bytes()
    return record_hash("record field", padded(salt + columns)), columns


def read_record(reader):
    anchor = reader.number(2)
    count, index, path = reader.number(8), reader.number(8), reader.list(Reader.hash)
    head = reader.take(58)
    check(head[0] <= 2 and head[1] <= 1, "the head of a record is invalid")
    fields = reader.list(read_field)
    record = head + number(4, len(fields)) + b"".join(hashed for hashed, _ in fields)
    return {
        "anchor": anchor, "count": count, "index": index, "operation": head[0], "schema": head[2:34],
        "time": int.from_bytes(head[42:50], "little"), "previous": int.from_bytes(head[50:], "little"),
        "root": list_root(count, root_of_path(leaf_hash(record), index, count, path)), "fields": fields,
    }


def read_latest(reader):
    """Reads the proof that the first record is the latest one of its row: a record, and a part of a bitmap."""
    tag = reader.number(1)
    check(tag <= 1, "the end of the file is invalid")
    if not tag:
        return None
    record, bits, count, index = read_record(reader), reader.take(256), reader.number(8), reader.number(8)
    root = root_of_path(leaf_hash(bits), index, count, reader.list(Reader.hash))
    return {"record": record, "bits": bits, "index": index, "root": list_root(count, root)}


def check_latest(latest, columns, first):
    """Checks the bit of the first record. The columns are the number of records, and the root of the bitmap."""
    check(len(columns) == 2, "the record of the bitmap is invalid")
    (*_, count), (*_, root) = columns
    check(count == number(8, latest["record"]["index"]), "the record of the bitmap is not after the last bit")
    is_covered = first["index"] < latest["record"]["index"] and latest["index"] == first["index"] // 2048
    check(is_covered, "the bitmap does not cover the row")
    bit = latest["bits"][first["index"] // 8 % 256] >> first["index"] % 8 & 1
    check(root == latest["root"] and bit and first["operation"] < 2, "the row has a later version")


def read_values(columns, count, long_values):
    """Returns the values of a shown field: bytes, None for NULL, or a length and a hash."""
    reader, values = Reader(columns), []
    for _ in range(count):
        tag = reader.number(1)
        check(tag <= 2, "a value is invalid")
        if tag == 0:
            values.append(None)
        elif tag == 1:
            values.append(reader.bytes())
            check(len(values[-1]) <= 1024, "a value is too long for its field")
        else:
            length, hashed = reader.number(8), reader.hash()
            check(length > 1024, "a short value is hashed")
            if long_values and long_values[0][0] == hashed:
                values.append(long_values.pop(0)[1])
                check(len(values[-1]) == length, "a long value has another length")
            else:
                values.append((length, hashed.hex()))
    reader.end()
    return values


def read_columns(record, anchor, schema, long_values):
    """Checks a record, and returns its columns: name, type, place in the primary key, value."""
    check(record["root"] == anchor["root"], "a record is not in the anchored log")
    check(len(record["fields"]) == len(schema["fields"]), "a record does not match its schema")
    columns = []
    for names, (_, shown) in zip(schema["fields"], record["fields"]):
        values = ["(hidden)"] * len(names) if shown is None else read_values(shown, len(names), long_values)
        columns += [(*column, value) for column, value in zip(names, values)]
    return columns


def verify(data, document):
    """Returns the versions of the row that a file proves, the latest first."""
    validators, reader = read_validators(document), Reader(data)
    check(reader.take(8) == b"PYRROW\1\0", "this is not a proof file of a row, or a newer version")
    anchors = reader.list(lambda reader: read_anchor(reader, validators))
    schemas = reader.list(read_schema)
    records = reader.list(read_record)
    long_values = [(record_hash("record value", value), value) for value in reader.list(Reader.bytes)]
    latest = read_latest(reader)
    reader.end()
    for keys in [anchor["count"] for anchor in anchors], [hashed for hashed, _ in schemas]:
        check(keys == sorted(set(keys)), "the parts of the file are not in order")
    schemas = dict(schemas)
    check(len({(anchor["journal"], anchor["genesis"]) for anchor in anchors}) == 1, "the anchors do not belong together")
    all_records = records + [latest["record"]] if latest else records
    check({record["anchor"] for record in all_records} == set(range(len(anchors))), "the file has unused anchors")
    check({record["schema"] for record in all_records} == set(schemas), "the file has other schemas than its records")
    journals = {"database." + schema["cluster"].hex()[:32] for schema in schemas.values()}
    first = re.sub(r"\.[0-9a-f]{4}\.(0|[0-9a-f]{4})\.(0|[1-9][0-9]*)\Z", "", anchors[0]["journal"])
    check(journals == {first}, "the journal is not that of the cluster")
    tables = [schemas[record["schema"]]["id"][:4] for record in all_records]
    check(len(set(tables[: len(records)])) == 1, "the records are not in one table")
    versions, newer_key = [], {}
    for record in records:
        anchor, schema = anchors[record["anchor"]], schemas[record["schema"]]
        found = read_columns(record, anchor, schema, long_values)
        columns = {name: (kind, value) for name, kind, _, value in found}
        key = {place: value for _, _, place, value in found if place}
        pairs = [(key[place], newer_key[place]) for place in key.keys() & newer_key.keys()]
        is_same_row = all(one == other or "(hidden)" in (one, other) for one, other in pairs)
        is_next = not versions or versions[-1]["record"]["previous"] == record["index"] + 1
        check(is_same_row and is_next, "the records are not versions of one row")
        versions.append({"record": record, "anchor": anchor, "table": schema["table"], "columns": columns})
        newer_key = key
    if latest:
        record = latest["record"]
        check(tables[-1] == number(4, 6) and record["operation"] < 2, "the bitmap is in another table")
        found = read_columns(record, anchors[record["anchor"]], schemas[record["schema"]], long_values)
        check_latest(latest, found, records[0])
        versions[0]["current_at"] = record["time"]
    check(not long_values, "the file has unused long values")
    return versions


def printable(text):
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


def show(kind, value):
    """Returns a value as text. Types that are not in this list stay hexadecimal."""
    if not isinstance(value, bytes):
        return "NULL" if value is None else str(value)
    if kind in ("smallint", "integer", "bigint"):
        return str(int.from_bytes(value, "little", signed=True))
    if kind.startswith("numeric") and len(value) >= 2 and value[1] < 0x40:
        scale, digits = value[0] | value[1] << 8, int.from_bytes(value[2:], "little", signed=True)
        text = str(abs(digits)).rjust(scale + 1, "0")
        point = f"{text[:-scale]}.{text[-scale:]}" if scale else text
        return "-" * (digits < 0) + point
    if kind == "boolean":
        return "true" if value == b"\1" else "false"
    if kind == "uuid":
        return str(uuid.UUID(bytes=value))
    if kind == "text" or kind.startswith("character varying"):
        return printable(value.decode(errors="replace"))
    return "\\x" + value.hex()


def address_text(data):
    """Returns an address in bech32m."""
    symbols, bits = "qpzry9x8gf2tvdw0s3jn54khce6mua7l", int.from_bytes(data, "big")
    words = [bits >> shift & 31 for shift in range(len(data) * 8 - 5, -1, -5)]
    checksum = 1
    for word in [3, 3, 3, 0, 16, 25, 18] + words + [0] * 6:
        top, checksum = checksum >> 25, (checksum & 0x1FFFFFF) << 5 ^ word
        for bit, generator in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            checksum ^= generator if top >> bit & 1 else 0
    checksum ^= 0x2BC830A3
    return "pyr1" + "".join(symbols[word] for word in words + [checksum >> shift & 31 for shift in range(25, -1, -5)])


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with open(sys.argv[1], "rb") as proof, open(sys.argv[2], encoding="utf-8") as genesis:
        try:
            versions = verify(proof.read(), genesis.read())
        except InvalidProof as problem:
            sys.exit(f"refused: {problem}")
    for version in versions:
        record, anchor = version["record"], version["anchor"]
        operation = ["INSERT", "UPDATE", "DELETE"][record["operation"]]
        print(f"{operation} of {printable(version['table'])}, record {record['index']}, on the chain since height {anchor['height']}")
        for name, (kind, value) in version["columns"].items():
            print(f"  {printable(name)}: {show(kind, value)}")
    if "current_at" in versions[0]:
        print(f"no later version, says the database, {versions[0]['current_at']} ms after 1970 began")
    anchor = versions[0]["anchor"]
    print(f"journal {anchor['journal']}, owner {address_text(anchor['owner'])}, genesis {anchor['genesis'].hex()}")


if __name__ == "__main__":
    main()
