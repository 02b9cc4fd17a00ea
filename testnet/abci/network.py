"""Processes, nodes and checks that all scenarios share.

Each node has a loopback address of its own, so all use the same ports. Checks poll until a deadline.
"""

import json
import random
import re
import subprocess
import time
import urllib.request

CHAIN = "dev-abci"
VALIDATOR_COUNT = 4
STAKE = 1000
# Deadline of each check and command. Too low: a busy machine fails. Too high: a failure shows late.
DEADLINE_SECONDS = 180
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class RequestError(Exception):
    """Failure of a command or of an RPC request."""


def rpc(address, method, params):
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    request = urllib.request.Request(f"http://{address}", body, {"Content-Type": "application/json"})
    with HTTP.open(request, timeout=30) as stream:
        response = json.load(stream)
    if "error" in response:
        raise RequestError(f"{method}: {response['error']}")
    return response["result"]


class Process:
    """Background process that can be killed and started again."""

    def __init__(self, network, name, *command):
        self.log, self.command, self.child = network.dir / f"{name}.log", list(command), None
        network.processes.append(self)

    def start(self, **environment):
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(self.command, stdout=log, stderr=log, cwd=self.log.parent, env=environment)

    def kill(self):
        """Sends SIGKILL, and waits for the end of the process."""
        if self.child:
            self.child.kill()
            self.child.wait()
        self.child = None

    def wait_for_exit(self):
        """Waits until the process ends by itself, and returns the end of its log."""
        self.child.wait(DEADLINE_SECONDS)
        self.child = None
        return self.last_lines()

    def last_lines(self):
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-10:])

    def assert_running(self):
        if self.child and self.child.poll() is not None:
            raise AssertionError(f"{self.log.stem} has exited with {self.child.returncode}:\n{self.last_lines()}")


class Network:
    """Temporary directory, genesis document and processes of a scenario."""

    def __init__(self, dir, bin_dir, go_program):
        self.dir, self.bin_dir, self.go_program = dir, bin_dir, go_program
        self.subnet = f"127.{random.randrange(1, 250)}.{random.randrange(250)}"
        self.processes, self.started = [], time.monotonic()
        (dir / "password").touch(0o600)
        (dir / "password").write_text("password of a test\n")

    def run(self, *command):
        """Runs a command that must succeed, and returns its output."""
        command = [str(word) for word in command]
        done = subprocess.run(command, capture_output=True, cwd=self.dir, env={}, timeout=DEADLINE_SECONDS)
        output = done.stdout.decode(errors="replace")
        if done.returncode:
            raise RequestError(f"{' '.join(command)}: {done.stderr.decode()}{output}")
        return output

    def create_genesis(self, validators, *options, **parameters):
        """Writes net.toml. The account dev-N operates validator N."""
        cli = validators[0].cli
        cli(f"network genesis new --chain-id {CHAIN} net.toml", *options)
        for node in validators:
            operator = ["--operator", f"dev-{node.index}"] if "--membership" in options else []
            node.cli(
                f"network genesis gentx {node.name}.json --chain-id {CHAIN} --key validator --name {node.name}"
                f" --stake {STAKE} --password-file password",
                *operator,
            )
            cli(f"network genesis collect net.toml {node.name}.json")
        for account in range(VALIDATOR_COUNT + 1):
            cli(f"network genesis add-account net.toml dev-{account} 1000000")
        document = (self.dir / "net.toml").read_text()
        for name, value in parameters.items():
            document, count = re.subn(f"(?m)^# {name} = .*", f"{name} = {json.dumps(value)}", document)
            assert count == 1, name
        (self.dir / "net.toml").write_text(document)

    def wait(self, claim, condition):
        """Polls until the condition returns a true value, and returns it. No process may exit meanwhile."""
        deadline, last = time.monotonic() + DEADLINE_SECONDS, None
        while time.monotonic() < deadline:
            for process in self.processes:
                process.assert_running()
            try:
                if last := condition():
                    return last
            except (OSError, RequestError) as error:
                last = error
            time.sleep(0.2)
        raise AssertionError(f"not true in time: {claim}; last result: {last}")

    def check(self, claim, condition):
        """Waits for a condition, and prints the claim."""
        self.wait(claim, condition)
        self.report(claim)

    def report(self, claim):
        print(f"ok {time.monotonic() - self.started:4.0f} s  {claim}", flush=True)

    def wait_for_blocks(self, nodes, count=2):
        """Waits until all nodes are `count` blocks beyond the highest of them. Returns that height."""
        height = self.wait("the nodes respond", lambda: [node.height() for node in nodes])
        height = max(height) + count
        self.wait(f"all nodes reach height {height}", lambda: all(node.height() >= height for node in nodes))
        return height


class Node:
    """Home directory of a `pyralog-node`, with a consensus key."""

    def __init__(self, network, index):
        self.network, self.index, self.name = network, index, f"node{index}"
        self.ip = f"{network.subnet}.{index + 1}"
        key = self.cli("keys new validator --password-file password")
        self.address, self.public_key = key["address"], bytes.fromhex(key["public_key"])
        self.command = [network.bin_dir / "pyralog-node", "--home", self.name, "--genesis", "net.toml"]
        self.command += ["--set", f"rpc.listen={self.ip}:26657", "--set", f"metrics.listen={self.ip}:26660"]
        self.command += ["--set", "rpc.rate_limit=0"]
        self.key_options = ["--validator-key", "validator", "--password-file", "password"]

    def cli(self, line, *words):
        """Runs `pyralog`, and returns its JSON output."""
        options = ["--home", self.name, "--node", f"http://{self.ip}:26657", "--output", "json"]
        return json.loads(self.network.run(self.network.bin_dir / "pyralog", *options, *line.split(), *words))

    def rpc(self, method, *params):
        return rpc(f"{self.ip}:26657", f"pyralog_{method}", params)

    def height(self):
        return int(self.rpc("status")["height"])

    def state_root(self, height):
        """Returns the state root after a block, which the next header has."""
        return self.rpc("block", str(height + 1))["block"]["header"]["state_root"]
