"""Tests against real nodes and the malicious proxy; `sdk/tests/with-networks.js` provides the cases."""

import json
import os
import time
from contextlib import closing
from dataclasses import replace
from itertools import islice
from types import SimpleNamespace

import httpx
import pytest

import pyralog as p
from pyralog import Client, SigningKey, TrustAnchor, VerifyingClient


def get(path):
    return httpx.get(os.environ["PYRALOG_FIXTURE"] + path, timeout=180).json()


ACCOUNT = 2
FIXTURE = get("/")
FACTS = FIXTURE["staking"]["facts"]
ANCHORS = {network: TrustAnchor.from_json(FIXTURE[network]["anchor"]) for network in ("fixed", "staking")}
CLIENT, KEY = Client(FIXTURE["url"]), SigningKey.development(ACCOUNT)
LONG_LIVED = p.TransactionOptions(valid_for=900)


def fails(reason, function, *arguments, **options):
    with pytest.raises(p.PyralogError) as caught:
        function(*arguments, **options)
    assert caught.value.reason == reason, caught.value
    return caught.value


def first(stream, count):
    with closing(stream):
        return list(islice(stream, count))


def describe_receipt(receipt):
    return f"{receipt.height} {receipt.value['fee_paid']}"


OPERATIONS = {
    "account": lambda c, facts: str(c.account(facts["address"]).value["balance"]),
    "account after sync": lambda c, facts: c.light_client.sync() and OPERATIONS["account"](c, facts),
    "state": lambda c, facts: c.state({"entry": {"namespace": facts["journal"], "key": b"key"}}).value.decode(),
    "notarization": lambda c, facts: c.notarization(facts["digest"]).value["by"],
    "absence": lambda c, facts: c.notarization(facts["unknownDigest"]).value or "absent",
    "journal entry": lambda c, facts: c.journal_entry(facts["journal"], 1).value.decode(),
    "receipt": lambda c, facts: describe_receipt(c.receipt(facts["transaction"])),
    "wait": lambda c, facts: describe_receipt(c.wait(facts["transaction"])),
    "block": lambda c, facts: p.transaction_id(c.block(facts["height"])["transactions"][0]["body"]),
    "old block": lambda c, facts: c.light_client.sync() and p.block_id(c.block(1)["header"]),
    "parent block": lambda c, facts: OPERATIONS["receipt"](c, facts) and OPERATIONS["block"](c, facts),
    "blocks": lambda c, facts: " ".join(str(header["height"]) for header in first(c.blocks(facts["height"] - 1), 3)),
    "events": lambda c, facts: " ".join(
        f"{record['cursor']} {record['event']['name']}" for record in first(c.events(after=f"{facts['height']}.0.0"), 3)
    ),
}


def summarize(proved):
    match proved:
        case p.ProvedState(value=value):
            return f"state {value.hex() if value else 'absent'}"
        case p.ProvedTransaction():
            return f"transaction {proved.signed_id}"
        case p.ProvedReceipt():
            return f"receipt {proved.receipt['transaction']}"
        case p.ProvedEvent(event=event):
            return f"event {event['name']} {p.decode_attributes(event)['digest']}"
        case p.ProvedJournalEntry():
            return f"journal_entry {proved.journal} {proved.index} {proved.entry.decode()}"
        case p.ProvedRange():
            return f"{proved.column} from {proved.min} to {proved.max}"
    versions = [
        f"{version.head['operation']} " + "|".join(column.text or f"({column.state})" for column in version.columns)
        for version in proved.versions
    ]
    return "; ".join(versions + ["latest"] * bool(proved.current_as_of))


def test_each_action_gets_its_receipt():
    for case in get(f"/actions/{ACCOUNT}"):
        actions, failure = [p.codecs.Action.from_json(case["action"])], case["failure"]
        if failure:
            fails(failure, CLIENT.send, KEY, actions)
        transaction = CLIENT.send(KEY, actions, replace(LONG_LIVED, compute_max=9_000_000 if failure else None))
        status = CLIENT.wait(transaction)
        assert (status["receipt"]["transaction"], status["failure"]) == (transaction, failure), case


def test_send_spends_a_balance_exactly_and_queues_nonces():
    def pay(to, amount):
        return [{"transfer": {"to": to.address, "amount": amount}}]

    poor = SigningKey.from_mnemonic(p.generate_mnemonic())
    fails("cannot_pay", CLIENT.send, poor, pay(KEY, 1))
    for transaction in [CLIENT.send(KEY, pay(poor, 1_000_000), LONG_LIVED) for _ in range(3)]:
        assert CLIENT.wait(transaction)["failure"] is None
    options = replace(LONG_LIVED, fee_max=1_000_000)
    assert CLIENT.simulate(poor.public_key, pay(KEY, 2_000_001), options)["failure"] == "balance_too_low"
    status = CLIENT.wait(CLIENT.send(poor, pay(KEY, 2_000_000), options))
    assert (status["receipt"]["compute_used"], status["failure"]) == (6_000, None)


def test_errors_have_a_reason():
    early = fails("not_committed", CLIENT.block, 10**9)
    assert (type(early), early.code, early.retryable) == (p.RpcError, -32024, True)
    body = CLIENT.prepare(KEY.public_key, [{"notarize": {"digest": "00" * 32}}])
    assert not fails("bad_signature", CLIENT.submit, {"body": body, "signature": "00" * 64}).retryable
    fails("timeout", CLIENT.wait, "00" * 32, timeout=0.01)
    assert fails("transport", Client("http://127.0.0.1:9").status).retryable


def test_responses_match_the_generated_types():
    for method in "status", "limits", "validators", "statements", "peers", "genesis", "work_challenge":
        getattr(CLIENT, method)()
    assert CLIENT.entries(FACTS["journal"])["entries"] == [{"key": b"key", "value": b"value"}]
    assert CLIENT.state("chain", FACTS["height"])["height"] == FACTS["height"]


def test_streams_resume_after_kills_without_loss_or_repetition():
    address, node = SigningKey.development(400 + ACCOUNT).address, Client(FIXTURE["restartable"])
    verifying = VerifyingClient(node, ANCHORS["staking"])
    height = node.wait(CLIENT.send(KEY, [{"transfer": {"to": address, "amount": 1}}], LONG_LIVED))["height"]
    amounts = iter(range(1, 16))
    options = {"filter": {"name": "transfer", "address": address}, "after": p.end_of_block(height)}
    streams = [node.events(**options), verifying.events(**options), node.blocks(height), verifying.blocks(height)]
    events, verified_events, blocks, headers = found = [], [], [], []

    def pay_and_read(count):
        CLIENT.send(KEY, [{"transfer": {"to": address, "amount": amount}} for amount in islice(amounts, 3)], LONG_LIVED)
        for stream, items in zip(streams, found, strict=True):
            items.extend(islice(stream, count))

    for _ in range(2):
        pay_and_read(2)
        get("/restart")
        pay_and_read(4)
    pay_and_read(3)
    # Reads the blocks up to the present, and so beyond the last restart.
    count = max(0, CLIENT.status()["height"] - height - len(blocks))
    blocks += islice(streams[2], count)
    headers += islice(streams[3], count)
    for stream in streams:
        stream.close()
    assert [item["event"] for item in events] == verified_events
    assert [p.decode_attributes(record["event"])["amount"] for record in verified_events] == list(range(1, 16))
    assert [item["block"]["header"] for item in blocks] == headers
    assert [header["height"] - height - 1 for header in headers] == list(range(len(headers)))


def test_streams_surface_pruned_heights():
    get("/resume")
    node = Client(FIXTURE["pruned"])
    item, following = first(node.blocks(0), 2)
    height = following["block"]["header"]["height"] if "block" in following else following["lagged"]["from"]
    assert item == {"lagged": {"from": 1, "to": height - 1}}
    assert first(node.events(after=p.end_of_block(0)), 1)[0]["lagged"]["from"] == 1
    get("/pause")


def test_stream_resumes_after_lagged_and_ended():
    (url,) = (lie["url"] for lie in FIXTURE["lies"] if lie["name"] == "false pruning")
    lagged, item = first(Client(url).blocks(FACTS["height"]), 2)
    assert lagged == {"lagged": {"from": FACTS["height"] + 1, "to": FACTS["height"] + 1}}
    assert item["block"]["header"]["height"] == FACTS["height"] + 2


def test_stream_filters_by_address():
    options = {"filter": {"address": FACTS["address"]}, "after": "0.0.0"}
    (record,) = first(VerifyingClient(CLIENT, ANCHORS["staking"]).events(**options), 1)
    assert record["cursor"] == f"{FACTS['height']}.0.0"
    assert first(CLIENT.events(**options), 1) == [{"event": record}]


@pytest.mark.parametrize("network", ANCHORS)
def test_verifying_client_accepts_an_honest_node(network):
    client, facts = Client(FIXTURE[network]["url"]), FIXTURE[network]["facts"]
    witness = client if network == "fixed" else Client(FIXTURE["witness"])
    shared = VerifyingClient(client, ANCHORS[network], witnesses=[witness])
    for name, run in OPERATIONS.items():
        assert run(VerifyingClient(client, ANCHORS[network]), facts) == run(shared, facts) == facts["results"][name]


def test_verifying_client_starts_from_a_checkpoint_or_its_own_anchor():
    verifying = VerifyingClient(CLIENT, TrustAnchor.from_json(FIXTURE["checkpoint"]))
    header = verifying.block()["header"]
    assert verifying.journal(FACTS["journal"]).value["entries"]["count"] == 2
    stored = TrustAnchor.from_json(json.loads(json.dumps(verifying.light_client.anchor.to_json())))
    assert stored.trusted.height >= header["height"]
    assert OPERATIONS["receipt"](VerifyingClient(CLIENT, stored), FACTS) == FACTS["results"]["receipt"]


def test_streams_do_not_start_at_an_old_header():
    verifying = VerifyingClient(CLIENT, ANCHORS["staking"], clock=lambda: time.time() + 3_600)
    fails("too_old", first, verifying.blocks(), 1)
    fails("too_old", first, verifying.events(), 1)


def test_light_client_waits_for_a_witness_that_is_behind():
    future_heights = [10**9] * 7

    def light_block(height, base):
        return CLIENT.light_block(1 if height is None else future_heights.pop() if future_heights else height, base)

    p.LightClient(CLIENT, ANCHORS["staking"], witnesses=[SimpleNamespace(light_block=light_block)]).sync()
    assert not future_heights


def test_sync_without_a_new_header_asks_the_witnesses():
    def forked_block(height, base):
        block = CLIENT.light_block(height, base)
        return block | {"header": block["header"] | {"time": 1}}

    anchor = TrustAnchor.from_json(FIXTURE["checkpoint"])
    stalled = SimpleNamespace(light_block=lambda _, base: CLIENT.light_block(anchor.trusted.height, base))
    p.LightClient(stalled, anchor, witnesses=[CLIENT]).sync()
    fails("unconfirmed", p.LightClient(stalled, anchor, witnesses=[SimpleNamespace(light_block=forked_block)]).sync)


def test_state_is_not_older_than_that_of_a_concurrent_call():
    node, concurrent = Client(FIXTURE["url"]), []
    verifying = VerifyingClient(node, ANCHORS["staking"])

    def delayed_proof(subject):
        del node.light_proof
        proof = node.light_proof(subject)
        first(node.blocks(proof["header"]["height"] + 1), 1)
        concurrent.append(verifying.account(FACTS["address"]))
        return proof

    node.light_proof = delayed_proof
    assert verifying.account(FACTS["address"]).height >= concurrent[0].height


@pytest.mark.parametrize("lie", FIXTURE["lies"], ids=lambda lie: lie["name"])
def test_lie_is_caught(lie):
    clock = (lambda: lie["now"] / 1000) if lie["now"] else time.time
    with Client(lie["url"]) as client:
        verifying = VerifyingClient(client, ANCHORS["staking"], witnesses=[*map(Client, lie["witnesses"])], clock=clock)
        fails(lie["reason"], OPERATIONS[lie["operation"]], verifying, FACTS)


@pytest.mark.parametrize("case", FIXTURE["proofs"], ids=lambda case: case["name"])
def test_proof_file(case):
    arguments = bytes.fromhex(case["file"]), ANCHORS[case["network"]], p.DEVELOPMENT_RANGE_KEY
    if "reason" in case:
        fails(case["reason"], p.verify_proof_file, *arguments)
    else:
        assert summarize(p.verify_proof_file(*arguments)) == case["summary"]
