"""Merkle trees of lists (RFC 6962 with a committed count), and the sparse state tree."""

from collections.abc import Iterable

from .codec import u64
from .errors import ensure
from .generated import types as t
from .hash import domain_hash, hash_padded

_EMPTY = bytes(32)


def _node(*children: bytes) -> bytes:
    """Returns the parent of two nodes. A node without a sibling moves up unchanged."""
    return domain_hash("merkle node", *children) if len(children) == 2 else children[0]


def _root(count: int, tree: bytes) -> str:
    return domain_hash("merkle root", u64.encode(count), tree).hex()


def merkle_root(records: Iterable[bytes]) -> str:
    level = [hash_padded("merkle leaf", record) for record in records]
    count = len(level)
    while len(level) > 1:
        level = [_node(*level[index : index + 2]) for index in range(0, len(level), 2)]
    return _root(count, level[0] if level else _EMPTY)


def peaks_root(peaks: t.Peaks) -> str:
    nodes = [bytes.fromhex(root) for root in peaks["roots"]] or [_EMPTY]
    while len(nodes) > 1:
        nodes[-2:] = [_node(*nodes[-2:])]
    return _root(peaks["count"], nodes[0])


def verify_inclusion(proof: t.InclusionProof, root: str, record: bytes) -> None:
    message = f"the inclusion proof does not match the root {root}"
    index, last = proof["index"], proof["count"] - 1
    levels = [level for level in range(last.bit_length()) if (index >> level) ^ 1 <= last >> level]
    ensure(index <= last and len(levels) == len(proof["path"]), "invalid_inclusion", message)
    node = hash_padded("merkle leaf", record)
    for level, sibling in zip(levels, map(bytes.fromhex, proof["path"]), strict=True):
        node = _node(sibling, node) if index >> level & 1 else _node(node, sibling)
    ensure(_root(proof["count"], node) == root, "invalid_inclusion", message)


def verify_state(proof: t.StateProof, root: str) -> bytes | None:
    """Verifies a state proof. Returns the value of its key, or `None` if the key is absent."""
    found, key = proof["found"], domain_hash("state key", proof["key"])
    unused_bits = 256 - len(proof["siblings"])
    path = int.from_bytes(key) >> unused_bits
    value = None
    if isinstance(found, str):
        node = _EMPTY
    elif "value" in found:
        value = found["value"]["value"]
        node = domain_hash("state leaf", key, domain_hash("state value", value))
    else:
        other = bytes.fromhex(found["other_key"]["key"])
        message = "the absence proof does not end in another key on the same path"
        ensure(other != key and int.from_bytes(other) >> unused_bits == path, "invalid_state_proof", message)
        node = domain_hash("state leaf", other, bytes.fromhex(found["other_key"]["value"]))
    for level, sibling in enumerate(map(bytes.fromhex, reversed(proof["siblings"]))):
        node = domain_hash("state node", sibling + node if path >> level & 1 else node + sibling)
    ensure(node.hex() == root, "invalid_state_proof", f"the state proof does not match the root {root}")
    return value
