"""Scenarios: our Tendermint drives the kvstore of CometBFT, or a Cosmos SDK application."""

import base64
import hashlib
import os
import shutil
import signal
import socket

from network import CHAIN, STAKE, VALIDATOR_COUNT, Node, Process, RequestError
from protobuf import decode, delimited, field, read_varint

# Field numbers in the messages `Request` and `Response` of ABCI.
FLUSH_REQUEST, INFO_REQUEST, INFO_RESPONSE = 2, 3, 4


class AppNode(Node):
    """Validator with an ABCI application. The first one connects over a Unix socket."""

    def __init__(self, network, index, app_command, *settings):
        super().__init__(network, index)
        self.app_home, self.socket_file = network.dir / f"app{index}", network.dir / f"app{index}.sock"
        address = f"tcp://{self.ip}:26658" if index else f"unix://{self.socket_file}"
        self.app = Process(
            network, self.app_home.name, network.go_program, *app_command, self.app_home, "--address", address
        )
        settings += (f"consensus.app=abci:{address}", f"p2p.listen={self.ip}:26666", "p2p.allow_private_addresses=true")
        settings += ("p2p.connections_per_address_max=256", "p2p.connections_per_subnet_max=256")
        options = [f"--set={setting}" for setting in settings]
        self.process = Process(network, self.name, *self.command, *self.key_options, *options)

    def start(self, peers):
        """Starts the node, and the application unless it runs."""
        if not self.app.child:
            self.socket_file.unlink(missing_ok=True)
            self.app.start()
        self.process.start()
        self.peer = self.network.wait("the node knows its address", lambda: self.rpc("peers")["address"])
        for other in peers:
            if other is not self:
                self.cli(f"node peers add {other.peer}")

    def app_info(self):
        """Returns the height and the app hash, from the application itself."""
        with socket.socket(socket.AF_INET if self.index else socket.AF_UNIX) as connection:
            connection.settimeout(30)
            connection.connect((self.ip, 26658) if self.index else str(self.socket_file))
            connection.sendall(delimited(field(INFO_REQUEST, b"")) + delimited(field(FLUSH_REQUEST, b"")))
            with connection.makefile("rb") as stream:
                response, _flush = (decode(stream.read(read_varint(stream))) for _ in range(2))
        info = decode(response[INFO_RESPONSE])
        return info.get(4, 0), info.get(5, b"")

    def send(self, *transaction):
        return self.cli(f"tx abci --from dev-{self.index} --wait", *transaction)

    def query(self, *query):
        return bytes.fromhex(self.cli("query abci", *query)["value"])


def start_network(network, nodes, application):
    network.create_genesis(nodes, empty_block_interval="300ms", timeout_propose="1s", timeout_vote="200ms")
    with open(network.dir / "net.toml", "a") as document:
        document.write(f"[application]\n{application}\n")
    for node in nodes:
        node.start(nodes[: node.index])
    check_hashes(network, nodes, "four validators start")


def check_hashes(network, nodes, occasion):
    """Checks that all nodes have recorded the app hash that each application reports."""
    network.wait_for_blocks(nodes)
    infos = [node.app_info() for node in nodes]
    network.wait_for_blocks(nodes)

    def are_equal():
        return all(
            height > 0 and node.rpc("state", "app_hash", str(height))["value"] == app_hash.hex()
            for height, app_hash in infos
            for node in nodes
        )

    network.check(f"{occasion}: all app hashes are equal", are_equal)


def check_failure(network, claim, node, transaction, text):
    try:
        message = f"no failure: {node.send(transaction)}"
    except RequestError as error:
        message = str(error)
    assert text in message, message
    network.report(claim)


def kill_and_restart(network, nodes, write, is_written):
    """Restarts validators in several ways. Meanwhile the others commit a transaction with `write`."""
    victim, others = nodes[-1], nodes[:-1]

    def kill_both(node):
        node.process.kill()
        node.app.kill()

    def kill_and_wipe_app(node):
        node.app.kill()
        assert "connection to the ABCI application has failed" in node.process.wait_for_exit()
        shutil.rmtree(node.app_home)

    cases = {
        "node and application": kill_both,
        "the node alone, between blocks": kill_between_blocks,
        "the application, and deletion of its data": kill_and_wipe_app,
    }
    for name, kill in cases.items():
        kill(victim)
        write(others[0])
        network.wait_for_blocks(others, 3)
        victim.start(others)
        check_hashes(network, nodes, f"after SIGKILL of {name}")
        network.check("the restarted application has all transactions", lambda: is_written(victim))
    for node in nodes:
        kill_both(node)
    for node in nodes:
        node.start(nodes[: node.index])
    write(victim)
    check_hashes(network, nodes, "after SIGKILL of all processes")
    network.check("all applications have all transactions", lambda: all(map(is_written, nodes)))


def run_kvstore(network):
    nodes = [AppNode(network, index, ["kvstore", "--persist"]) for index in range(VALIDATOR_COUNT)]
    start_network(network, nodes, 'name = "kvstore"')
    keys = []

    def write(node):
        keys.append(f"key{len(keys)}")
        node.send(f"{keys[-1]}=value of {keys[-1]}")

    def is_written(node):
        return all(node.query(key) == f"value of {key}".encode() for key in keys)

    for node in nodes:
        write(node)
    network.check("a transaction to each node can be queried on all", lambda: all(map(is_written, nodes)))
    (network.dir / "binary.bin").write_bytes(b"binary=\xff\xfe")
    nodes[0].send("--file=binary.bin")
    network.check("events may have strings that are not UTF-8", lambda: nodes[1].query("binary") == b"\xff\xfe")
    check_failure(network, "CheckTx rejects a transaction without a value", nodes[1], "garbage", "with code 2")
    check_failure(network, "a transaction that the kvstore rewrites is dropped", nodes[1], "a:b", "not on the chain")
    kill_and_restart(network, nodes, write, is_written)
    update_validators(network, nodes)
    write(nodes[1])
    check_hashes(network, nodes, "at the end")


def kill_between_blocks(node):
    """Kills an idle node. The application survives, so it must not have an uncommitted block.

    The kvstore reports such a block in `Info`. The Cosmos SDK does not, but may execute an empty one twice.
    """

    def is_paused():
        node.process.child.send_signal(signal.SIGCONT)
        durable_height = node.height()
        node.process.child.send_signal(signal.SIGSTOP)
        os.waitpid(node.process.child.pid, os.WUNTRACED)
        return node.app_info()[0] <= durable_height

    node.network.wait("the node pauses between blocks", is_paused)
    node.process.kill()


def update_validators(network, nodes):
    target = nodes[2]

    def power(node):
        powers = {member["address"]: int(member["power"]) for member in node.rpc("validators")["validators"]}
        return powers.get(target.address, 0)

    def is_proposer():
        return nodes[0].rpc("block")["block"]["header"]["proposer"] == target.address

    for claim, new in [("removes a validator", 0), ("adds it again with other power", 1200)]:
        nodes[0].send(f"val=ed25519!{base64.b64encode(target.public_key).decode()}!{new}")
        network.check(f"the application {claim}", lambda: all(power(node) == new for node in nodes))
        network.wait_for_blocks(nodes, 3)
    network.check("the added validator proposes", is_proposer)


def run_cosmos(network):
    def cosmos(*words):
        return network.run(network.go_program, *words)

    command = ["start", "--with-comet=false", f"--chain-id={CHAIN}", "--minimum-gas-prices=0stake"]
    command += ["--grpc.enable=false", "--home"]
    setting = "consensus.app_state=app_state.json"
    nodes = [AppNode(network, index, command, setting) for index in range(VALIDATOR_COUNT)]
    app_state = cosmos("genesis", STAKE, *(node.public_key.hex() for node in nodes))
    (network.dir / "app_state.json").write_text(app_state)
    (network.dir / "query.bin").write_bytes(field(1, cosmos("address", "bob").strip().encode()) + field(2, b"stake"))
    start_network(network, nodes, f'name = "cosmos"\nstate_sha256 = "{hashlib.sha256(app_state.encode()).hexdigest()}"')
    sequence, balance = 0, 0

    def sign_send(sequence, amount):
        cosmos("send", CHAIN, sequence, "bob", amount, "send.bin")
        return "--file=send.bin"

    def write(node):
        nonlocal sequence, balance
        node.send(sign_send(sequence, 10))
        sequence, balance = sequence + 1, balance + 10

    def is_written(node):
        response = node.query("--path=/cosmos.bank.v1beta1.Query/Balance", "--file=query.bin")
        return int(decode(decode(response)[1])[2]) == balance

    for node in nodes:
        write(node)
    network.check("a bank send to each node changes the balance on all", lambda: all(map(is_written, nodes)))
    for _ in range(20):
        nodes[1].cli("tx abci --from dev-1", sign_send(sequence, 1))
        sequence, balance = sequence + 1, balance + 1
    network.check("20 sends of one sender, without waiting", lambda: all(map(is_written, nodes)))
    check_failure(network, "CheckTx rejects a used sequence number", nodes[1], sign_send(0, 10), "with code 32")
    overdraft = sign_send(sequence, 10**9)
    check_failure(network, "a send above the balance fails in its block", nodes[1], overdraft, "application_error")
    sequence += 1
    kill_and_restart(network, nodes, write, is_written)
    reject_other_app_state(network, nodes[-1])


def reject_other_app_state(network, node):
    node.process.kill()
    node.app.kill()
    shutil.rmtree(node.app_home)
    file = network.dir / "app_state.json"
    file.write_text(file.read_text().replace('"amount":"1000000"', '"amount":"2000000"'))
    node.app.start()
    node.process.start()
    assert "SHA-256" in node.process.wait_for_exit()
    network.report("a node refuses an application with another genesis state")
