"""Tests with vectors; they need no node."""

import json
import os
import re
from contextlib import suppress
from pathlib import Path

import httpx
import pytest

import pyralog as p
from pyralog import CodecError, SigningKey, codecs
from pyralog.light_client import trusted_state_after, verify_step
from pyralog.rules import validator_sort_key
from pyralog.transport import post

SOURCE = Path(os.environ.get("PYRALOG_SOURCE") or Path(__file__).parents[3])


def read_json(path):
    return json.loads((SOURCE / path).read_text())


GOLDEN = read_json("primitives/testdata/golden.json")
VECTORS = read_json("sdk/tests/vectors.json")
ENCODINGS = [n[9:] for n in GOLDEN if n.startswith("encoding/") and n[9:] not in VECTORS["golden_without_type"]]


def codec_of(name):
    known = (type_ for pattern, type_ in VECTORS["golden_types"] if re.match(pattern, name))
    return getattr(codecs, next(known, name.title().replace("_", "")))


def sample(name):
    return codec_of(name).from_json(GOLDEN[f"encoding/{name}"]["json"])


def encoded(name):
    return bytes.fromhex(GOLDEN[f"encoding/{name}"]["encoded"])


def flip_bit(raw, index):
    return raw[:index] + bytes([raw[index] ^ 1 << index % 8]) + raw[index + 1 :]


GENESIS = sample("header")["genesis"]


@pytest.mark.parametrize("name", ENCODINGS)
def test_codec_reproduces_golden_encoding_and_accepts_no_other(name):
    codec, raw = codec_of(name), encoded(name)
    assert codec.to_json(codec.decode(raw)) == GOLDEN[f"encoding/{name}"]["json"]
    assert codec.encode(sample(name)) == raw
    with pytest.raises(CodecError):
        codec.decode(raw + b"\0")
    for index in range(0, len(raw), 1 + len(raw) // 32):
        with pytest.raises(CodecError):
            codec.decode(raw[:index])
        with suppress(CodecError):
            assert codec.encode(codec.decode(flip_bit(raw, index))) == flip_bit(raw, index)


def test_codec_rejects_invalid_values():
    for name, value in VECTORS["invalid_json"]:
        with pytest.raises(CodecError):
            getattr(codecs, name).from_json(value)
    for name, text in VECTORS["invalid_bytes"]:
        with pytest.raises(CodecError):
            getattr(codecs, name).decode(bytes.fromhex(text))
    actions = [{"append": {"journal": "a", "entry": bytes(65_536)}}] * 5
    with pytest.raises(CodecError):
        codecs.TransactionBody.encode({**sample("transaction_body"), "actions": actions})
    with pytest.raises(CodecError):
        codecs.Amount.encode(1.5)


def test_ids_roots_and_signatures_are_the_golden_ones():
    key, body, block = SigningKey(b"\1" * 32), sample("transaction_body"), sample("block")
    found = {
        "id/public_key_of_seed_01": key.public_key,
        "id/address_of_seed_01": key.address,
        "id/transaction": p.transaction_id(body),
        "id/signed_transaction": p.signed_transaction_id(p.sign_transaction(body, key)),
        "id/block": p.block_id(block["header"]),
        "id/certificate": p.certificate_hash(block["parent_certificate"]),
        "hash/genesis_of_empty": p.domain_hash("genesis").hex(),
        "root/validators": p.validators_root(sample("validator_set")),
        "root/empty_range": p.merkle_root([]),
        "root/range_of_11": p.merkle_root(bytes([index]) * 20 for index in range(11)),
        "sign_bytes/transaction": p.transaction_sign_bytes(body).hex(),
        "sign_bytes/vote": p.vote_sign_bytes(GENESIS, "precommit", 41, 1, p.block_id(block["header"])).hex(),
    }
    assert found == {name: GOLDEN[name] for name in found}
    assert p.summarize_receipt(sample("receipt")) == sample("receipt_summary")
    expected = sample("transaction_body_of_membership")["actions"][0]["staking"]["create_validator"]["registration"]
    assert p.sign_registration(GENESIS, "Erin", SigningKey(b"\x0b" * 32), key.address) == expected


@pytest.mark.parametrize("name", [name for name in ENCODINGS if name.startswith("chain_proof")])
def test_golden_proof_verifies_and_fails_after_a_flipped_bit(name):
    trusted = p.TrustedState(GENESIS, 0, "00" * 32, 0, sample("validator_set"))
    anchor, raw = p.TrustAnchor(trusted, p.TrustOptions(None, "one_third", 0, False)), encoded(name)
    assert p.verify_proof_file(raw, anchor).header["height"] == 42
    for index in range(0, len(raw), 7):
        with pytest.raises(p.PyralogError):
            p.verify_proof_file(flip_bit(raw, index), anchor)


@pytest.mark.parametrize("file", ["rfc8032", "small-order", "speccheck"])
def test_signatures_follow_zip_215(file):
    for vector in read_json(f"primitives/testdata/outside/ed25519-{file}.json"):
        key, message, signature = vector["public_key"], bytes.fromhex(vector["message"]), vector["signature"]
        assert p.verify_signature(key, message, signature) == vector.get("zip215", True), vector
        if file == "rfc8032":
            assert SigningKey(bytes.fromhex(vector["secret_key"])).sign(message) == signature
            assert not p.verify_signature(key, message + b"x", signature)
        if file != "speccheck":
            assert p.is_strong_key(key) == (file == "rfc8032")


def test_keys_derive_as_specified():
    words = " Legal winner thank year wave sausage worth useful legal winner thank\nyellow"
    assert SigningKey.from_mnemonic(words).address == "pyr1gwl9cnkyupvh5z0qvul5s2c0ysaxn6pk6twz86"
    for vector in read_json("primitives/keys/testdata/outside/slip10-ed25519.json"):
        for chain in vector["chains"]:
            assert "00" + SigningKey.derive(bytes.fromhex(vector["seed"]), chain["path"]).public_key == chain["public"]
    assert len({SigningKey.from_mnemonic(words, 0, passphrase).address for passphrase in ("\u00e9", "e\u0301")}) == 1
    SigningKey.from_mnemonic(p.generate_mnemonic())
    with pytest.raises(CodecError):
        SigningKey.from_mnemonic(words.replace("yellow", "year"))
    for path in "m/0", "m/0h", "m/01'", "m/2147483648'":
        with pytest.raises(CodecError):
            SigningKey.derive(bytes(16), path)


def test_amounts_convert_exactly():
    for text, units in {"0": 0, "10": 10**10, "1.5": 1_500_000_000, "0.000000001": 1}.items():
        assert (p.parse_tokens(text), p.format_tokens(units)) == (units, text)
    with pytest.raises(CodecError):
        p.parse_tokens("0.0000000001")


def test_cells_have_the_text_of_postgresql():
    for line in (SOURCE / "cluster/types/testdata/golden.txt").read_text().splitlines():
        sql_type, text, cell, _ = re.split(" {2,}", line)
        assert p.format_cell(sql_type, bytes.fromhex(cell)).rstrip() == text.replace("1e100", str(10**100))
    assert p.format_cell("numeric", bytes.fromhex("0040ffffffff01")) is None
    assert p.format_cell("integer[]", bytes.fromhex("0100ffffffff01000000")) is None


def test_cells_with_a_huge_text_have_none():
    def json_list(count):
        number = bytes.fromhex("030200e803")  # 1,002 characters.
        return b"\5" + (5 * count).to_bytes(4, "little") + number * count

    assert len(p.format_cell("jsonb", json_list(2))) == 2_008
    assert p.format_cell("jsonb", json_list(17_000)) is None
    assert p.format_cell("numeric[]", bytes.fromhex("01000050000001000000" + "02000000e803" * 0x5000)) is None


def test_request_fails_at_its_deadline_while_the_body_arrives():
    transport = httpx.MockTransport(lambda _: httpx.Response(200, content=iter([b'{"result":', b"1}"])))
    with httpx.Client(transport=transport) as http:
        assert post(http, "http://node", "method", [], float("inf")) == 1
        with pytest.raises(p.TransportError):
            post(http, "http://node", "method", [], 0)


def test_light_client_agrees_with_the_traces_of_the_tendermint_model():
    keys = [SigningKey(bytes([index]) * 32) for index in range(100)]
    by_public_key = {key.public_key: key for key in keys}

    def set_of(numbers):
        return sorted(({"key": keys[number].public_key, "power": 1} for number in numbers), key=validator_sort_key)

    for trace in read_json("chain/light/testdata/outside/tendermint-rs.json"):
        first, options = trace["trusted"], p.TrustOptions(trace["trusting_period"], "one_third", 1_000, False)
        trusted = p.TrustedState(GENESIS, first["height"], GENESIS, first["time"], set_of(first["next_validators"]))
        for step in trace["steps"]:
            validators, following, signers = (set_of(step[n]) for n in ("validators", "next_validators", "signers"))
            header = sample("header") | {
                "height": step["height"],
                "time": step["time"],
                "parent": trusted.block,
                "validators_root": p.validators_root(validators),
                "next_validators_root": p.validators_root(following),
            }
            vote = {"height": step["height"], "round": 0, "value": p.block_id(header)}
            message = p.vote_sign_bytes(GENESIS, "precommit", **vote)
            bits = sum(1 << index for index, member in enumerate(validators) if member in signers)
            vote["signers"] = bits.to_bytes((len(validators) + 7) // 8, "little")
            vote["signatures"] = [by_public_key[signer["key"]].sign(message) for signer in signers]
            block = dict(header=header, certificate={"quorum": vote}, validators=validators, next_validators=following)
            try:
                verdict = "SUCCESS" if verify_step(trusted, block, options, step["now"]) else "NOT_ENOUGH_TRUST"
            except p.VerificationError:
                verdict = "INVALID"
            assert verdict == step["verdict"], trace["name"]
            if verdict == "SUCCESS":
                trusted = trusted_state_after(block)
