"""Double-signing with the key file of a CometBFT validator."""

import base64
import hashlib
import json

from network import CHAIN
from protobuf import delimited, field

PREVOTE = 1
# Ed25519, as in RFC 8032: the field, the order of the group, the curve constant and the base point.
P = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P)
BASE = (15112221349535400772501151409588531511454012693041857206046113283949847762202, 4 * pow(5, -1, P))


def add_points(one, other):
    (x1, y1), (x2, y2) = one, other
    product = D * x1 * x2 * y1 * y2
    return (x1 * y2 + x2 * y1) * pow(1 + product, -1, P) % P, (y1 * y2 + x1 * x2) * pow(1 - product, -1, P) % P


def sign(key_pair, message):
    expanded = hashlib.sha512(key_pair[:32]).digest()
    secret = int.from_bytes(expanded[:32], "little") & (2**254 - 8) | 2**254
    nonce = int.from_bytes(hashlib.sha512(expanded[32:] + message).digest(), "little") % ORDER
    point = (0, 1)
    for bit in f"{nonce:b}":
        point = add_points(point, point)
        if bit == "1":
            point = add_points(point, BASE)
    commitment = (point[1] | (point[0] & 1) << 255).to_bytes(32, "little")
    challenge = int.from_bytes(hashlib.sha512(commitment + key_pair[32:] + message).digest(), "little")
    return commitment + ((nonce + challenge * secret) % ORDER).to_bytes(32, "little")


def duplicate_vote_evidence(key_file, header, validators):
    """Returns evidence of prevotes for two blocks at the height of a header."""
    key = json.loads(key_file.read_text())
    index = [validator["address"] for validator in validators].index(key["address"])

    def prevote(hash):
        height = b"\x11" + int(header["height"]).to_bytes(8, "little")
        block_id = field(1, hash) + field(2, field(1, 1) + field(2, hash))
        vote = field(1, PREVOTE) + height + field(4, block_id) + field(5, field(1, 1)) + field(6, CHAIN.encode())
        signature = sign(base64.b64decode(key["priv_key"]["value"]), delimited(vote))
        return {
            "type": PREVOTE,
            "height": header["height"],
            "round": 0,
            "block_id": {"hash": hash.hex(), "parts": {"total": 1, "hash": hash.hex()}},
            "timestamp": "1970-01-01T00:00:01Z",
            "validator_address": key["address"],
            "validator_index": index,
            "signature": base64.b64encode(signature).decode(),
        }

    power = validators[index]["voting_power"]
    total = str(sum(int(validator["voting_power"]) for validator in validators))
    value = {"vote_a": prevote(b"a" * 32), "vote_b": prevote(b"b" * 32)}
    # The names of version 0.38, and those of version 1.
    value |= {"TotalVotingPower": total, "ValidatorPower": power, "Timestamp": header["time"]}
    value |= {"total_voting_power": total, "validator_power": power, "timestamp": header["time"]}
    return {"type": "tendermint/DuplicateVoteEvidence", "value": value}
