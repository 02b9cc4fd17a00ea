"""Scenario: an unmodified CometBFT drives the ledger."""

import base64
import hashlib
import json
import random
import re

from evidence import duplicate_vote_evidence
from network import HTTP, STAKE, VALIDATOR_COUNT, Node, Process, rpc

SNAPSHOT_INTERVAL = 50
# Enough for a snapshot of several chunks.
LARGE_VALUE_COUNT = 80
TOKEN = 10**9


class CometNode(Node):
    """CometBFT process with its application, `pyralog-node abci`."""

    def __init__(self, network, index):
        super().__init__(network, index)
        self.comet_home = network.dir / f"cometbft{index}"
        self.comet_address = hashlib.sha256(self.public_key).hexdigest()[:40].upper()
        self.app = Process(
            network, self.name, *self.command, "abci", f"--listen={self.ip}:26658",
            f"--cometbft=http://{self.ip}:26667", f"--snapshot-interval={SNAPSHOT_INTERVAL}",
        )
        self.comet = Process(
            network, self.comet_home.name, network.go_program, "start", "--home", self.comet_home,
            f"--proxy_app=tcp://{self.ip}:26658", f"--rpc.laddr=tcp://{self.ip}:26667",
            f"--p2p.laddr=tcp://{self.ip}:26666",
        )

    def init_home(self, peers):
        run, cometbft = self.network.run, self.network.go_program
        run(*self.command, *self.key_options, "abci", "init", self.comet_home)
        run(cometbft, "init", "--home", self.comet_home)
        self.peer = f"{run(cometbft, 'show-node-id', '--home', self.comet_home).split()[-1]}@{self.ip}:26666"
        self.configure("p2p", persistent_peers=",".join(node.peer for node in peers))
        self.configure("p2p", allow_duplicate_ip=True, addr_book_strict=False, flush_throttle_timeout="10ms")
        self.configure("consensus", timeout_commit="300ms", timeout_propose="1s", peer_gossip_sleep_duration="20ms")

    def configure(self, section, **settings):
        file = self.comet_home / "config/config.toml"
        text = file.read_text()
        for name, value in settings.items():
            pattern = rf"(?ms)(^\[{section}\]$.*?^{name} = )[^\n]*"
            text, count = re.subn(pattern, rf"\g<1>{json.dumps(value)}", text, count=1)
            assert count == 1, name
        file.write_text(text)

    def start(self):
        """Starts CometBFT, and the application unless it runs."""
        if not self.app.child:
            self.app.start()
        self.comet.start()

    def comet_rpc(self, method, **params):
        return rpc(f"{self.ip}:26667", method, params)

    def comet_powers(self):
        validators = self.comet_rpc("validators")["validators"]
        return {validator["address"]: int(validator["voting_power"]) for validator in validators}

    def has_signed_last_block(self, signer):
        signatures = self.comet_rpc("block")["block"]["last_commit"]["signatures"]
        return any(one["validator_address"] == signer.comet_address and one["block_id_flag"] == 2 for one in signatures)

    def balance(self, account):
        return int(self.cli(f"query account {account}")["balance"])


def run(network):
    nodes = [CometNode(network, index) for index in range(VALIDATOR_COUNT)]
    network.create_genesis(nodes, "--membership", "stake", epoch_blocks=10)
    for node in nodes:
        node.init_home(nodes[: node.index])
        node.start()
    check_roots(network, nodes, "four validators start")
    send_transfers(network, nodes)
    kill_and_restart(network, nodes)
    crash_in_commit(network, nodes)
    nodes.append(join_by_state_sync(network, nodes))
    add_validator(network, nodes)
    double_sign(network, nodes)


def check_roots(network, nodes, occasion):
    height = network.wait_for_blocks(nodes) - 1

    def are_equal():
        headers = [node.comet_rpc("header", height=str(height + 1))["header"] for node in nodes]
        app_hashes = {header["app_hash"][:64].lower() for header in headers}
        return len(app_hashes) == 1 and app_hashes == {node.state_root(height) for node in nodes}

    network.check(f"{occasion}: all state roots at height {height} equal the start of the app hash", are_equal)


def transfer(network, node, nodes):
    """Sends a transfer to one node, and waits until all nodes have the new balance."""
    expected = node.balance("dev-9") + 5 * TOKEN
    node.cli(f"tx transfer dev-9 5 --from dev-{node.index} --wait")
    network.wait("all nodes have the balance", lambda: all(one.balance("dev-9") == expected for one in nodes))


def send_transfers(network, nodes):
    for node in nodes:
        transfer(network, node, nodes)
    network.check("a transfer to each node is final on all", lambda: nodes[0].balance("dev-9") == 20 * TOKEN)
    for _ in range(20):
        nodes[1].cli("tx transfer dev-8 1 --from dev-0")
    network.check("20 transfers of one sender, without waiting", lambda: nodes[2].balance("dev-8") == 20 * TOKEN)
    garbage = base64.b64encode(b"garbage").decode()
    network.check(
        "CheckTx rejects a malformed transaction",
        lambda: "malformed" in str(nodes[0].comet_rpc("check_tx", tx=garbage)),
    )
    query_url = f"http://{nodes[0].ip}:26667/abci_query?path=0xff"
    network.check(
        "a query with a path that is not UTF-8 gets an error code",
        lambda: json.load(HTTP.open(query_url, timeout=30))["result"]["response"]["code"],
    )
    network.check(
        "the mempools of CometBFT become empty",
        lambda: all(node.comet_rpc("num_unconfirmed_txs")["total"] == "0" for node in nodes),
    )


def kill_and_restart(network, nodes):
    victim, others = nodes[-1], nodes[:-1]
    cases = {
        "CometBFT and the application": [victim.comet, victim.app],
        "CometBFT alone": [victim.comet],
        "the application alone": [victim.app],
    }
    for name, processes in cases.items():
        for process in processes:
            process.kill()
        if victim.comet.child:
            victim.comet.wait_for_exit()
        transfer(network, others[0], others)
        network.wait_for_blocks(others, 5)
        victim.start()
        check_roots(network, nodes, f"after SIGKILL of {name}")
        network.check("the restarted validator signs", lambda: others[0].has_signed_last_block(victim))
        transfer(network, victim, nodes)


def crash_in_commit(network, nodes):
    """Uses the crash points of CometBFT. While it catches up, the first ones are those of applying a block."""
    victim, others = nodes[-1], nodes[:-1]
    for index, point in [(0, "after FinalizeBlock"), (2, "after Commit")]:
        victim.comet.kill()
        transfer(network, others[0], others)
        network.wait_for_blocks(others, 5)
        victim.comet.start(FAIL_TEST_INDEX=str(index))
        assert f"fail-test {index}" in victim.comet.wait_for_exit()
        victim.start()
        check_roots(network, nodes, f"after a crash of CometBFT {point}")


def join_by_state_sync(network, nodes):
    for index in range(LARGE_VALUE_COUNT):
        (network.dir / "value.bin").write_bytes(random.randbytes(60_000))
        nodes[0].cli(f"tx put large {index} --file value.bin --from dev-0", *["--wait"] * (index % 10 == 9))
    snapshot_height = (nodes[0].height() // SNAPSHOT_INTERVAL + 1) * SNAPSHOT_INTERVAL
    network.wait("a snapshot has the large values", lambda: nodes[0].height() > snapshot_height + 2)
    node = CometNode(network, len(nodes))
    node.init_home(nodes)
    node.configure(
        "statesync",
        enable=True,
        rpc_servers=",".join(f"{server.ip}:26667" for server in nodes[:2]),
        trust_height=2,
        trust_hash=nodes[0].comet_rpc("block", height="2")["block_id"]["hash"],
        discovery_time="5s",
    )
    node.start()
    network.check(
        "a new node restores a snapshot of several chunks",
        lambda: int(node.comet_rpc("status")["sync_info"]["earliest_block_height"]) > snapshot_height
        and re.search(r"chunks=([2-9]|\d\d)", node.app.log.read_text()),
    )
    check_roots(network, [*nodes, node], "the new node follows")
    transfer(network, node, [*nodes, node])
    network.report("CometBFT gossips a transfer sent to this full node")
    node.comet.kill()
    node.app.kill()
    node.start()
    check_roots(network, [*nodes, node], "after SIGKILL of the new node")
    return node


def add_validator(network, nodes):
    node = nodes[-1]
    node.cli(
        f"validator create --key validator --name new --stake 1500 --commission 10% --from dev-{node.index}"
        " --password-file password --wait"
    )
    network.check(
        "a new validator enters the set of CometBFT", lambda: nodes[0].comet_powers().get(node.comet_address) == 1500
    )
    network.check("the new validator signs", lambda: nodes[0].has_signed_last_block(node))


def double_sign(network, nodes):
    reporter, offender = nodes[:2]
    height = str(network.wait_for_blocks(nodes) - 1)
    evidence = duplicate_vote_evidence(
        offender.comet_home / "config/priv_validator_key.json",
        reporter.comet_rpc("header", height=height)["header"],
        reporter.comet_rpc("validators", height=height)["validators"],
    )
    reporter.comet_rpc("broadcast_evidence", evidence=evidence)

    def is_punished():
        status = reporter.cli(f"validator status {offender.address}")["validator"]
        return status["status"] == "tombstoned" and int(status["stake"]) <= STAKE * TOKEN * 0.95

    network.check("the ledger slashes and tombstones a double signer", is_punished)
    network.check(
        "the double signer leaves the set of CometBFT", lambda: offender.comet_address not in reporter.comet_powers()
    )
    transfer(network, offender, nodes)
    check_roots(network, nodes, "at the end")
