#!/usr/bin/env python3
"""Measures a participant as it grows from one node to three members.

    participant.py PROGRAMS [rates|failover|import]...

rates      transfers and inserts per second of a single node, and of a cluster of one and of three members
failover   time from the kill of the signing member until a transfer is final, without accounts and with a million
import     block intervals and takeovers of the only validator, while its database imports rows

Needs psql and pgbench. Uses the ports 27000 to 27099 of 127.0.0.56.
"""

import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

PROGRAMS = Path(sys.argv[1]).resolve()
IP = "127.0.0.56"
WAIT_SECONDS_MAX = 300
ACCOUNT_COUNT = 1_000_000
KILL_COUNT = 9


class Participant:
    def __init__(self, directory):
        self.directory, self.arguments, self.processes = Path(directory), [], {}

    def run(self, line, check=True):
        program, *words = line.split()
        environment = {"PYRALOG_HOME": self.directory / "0", "PATH": "/usr/bin:/bin"}
        done = subprocess.run([PROGRAMS / program, *words], cwd=self.directory, env=environment, capture_output=True, text=True)
        if check and done.returncode:
            sys.exit(f"{line}: {done.stderr}")
        return "" if done.returncode else done.stdout

    def rpc(self, member):
        return f"http://{IP}:{27000 + member}"

    def url(self, member):
        return f"postgresql://postgres@{IP}:{27010 + member}/pyralog"

    def sql(self, member, statement):
        return subprocess.run(["psql", "-XAtc", statement, self.url(member)], capture_output=True, text=True).stdout.strip()

    def add(self, arguments):
        self.arguments.append(arguments)
        self.start(len(self.arguments) - 1)

    def start(self, member):
        ports = {"rpc": 27000, "database": 27010, "p2p": 27020}
        settings = [f"--set={name}.listen={IP}:{port + member}" for name, port in ports.items()]
        words = [f"--home={member}", "--with-unused-ports", *settings, *self.arguments[member].split()]
        with open(self.directory / f"{member}.log", "a") as log:
            self.processes[member] = subprocess.Popen([PROGRAMS / "pyralog-node", *words], cwd=self.directory, stdout=log, stderr=log)
        wait_until(lambda: self.sql(member, "SELECT 1"))

    def kill(self, member):
        self.processes[member].kill()
        self.processes[member].wait()

    def grow(self, arguments=""):
        for _ in range(2):
            self.add(f"--join {self.run('pyralog cluster token')} {arguments}")
        self.signer()

    def signer(self):
        """Waits until all members are up to date, and returns the one that signs."""

        def find():
            status = json.loads(self.run("pyralog cluster status --output json", check=False) or "{}")
            members = status["members"] if status.get("tolerated_failures") else []
            return [index for index, member in enumerate(members) if member["is_signer"]]

        return wait_until(find)[0]

    def takeover_count(self):
        return sum(log.read_text().count("this member signs") for log in self.directory.glob("*.log"))


@contextmanager
def participant():
    with tempfile.TemporaryDirectory() as directory:
        members = Participant(directory)
        try:
            yield members
        finally:
            for member in members.processes:
                members.kill(member)


def wait_until(condition):
    end = time.monotonic() + WAIT_SECONDS_MAX
    while not (value := condition()):
        if time.monotonic() > end:
            sys.exit("timed out")
        time.sleep(0.05)
    return value


def measure_rates():
    print("members      transfers/s   inserts/s")
    for name in ["single node", "one", "three"]:
        with participant() as members:
            members.add("--dev")
            if name == "one":
                members.run("pyralog cluster token")
            if name == "three":
                members.grow()
            report = members.run(f"pyralog-testnet load --node {members.rpc(0)} --accounts 10000 --transfers 100000 --levels 10 --seconds 1")
            transfers = re.search(r"highest final rate: ([\d,]+)/s", report) or sys.exit(report)
            members.sql(0, "CREATE TABLE t (id bigint PRIMARY KEY, v text)")
            script = "INSERT INTO t VALUES (scarab_id(), 'value')"
            command = ["pgbench", "--no-vacuum", "--client=32", "--time=8", "--protocol=prepared", "--file=-", members.url(0)]
            inserts = re.search(r"tps = (\d+)", subprocess.run(command, input=script, capture_output=True, text=True).stdout)
            print(f"{name:12} {transfers[1]:>11} {inserts[1]:>11}", flush=True)


def measure_failover():
    medians = []
    with participant() as members:
        members.add("--dev")
        members.grow()
        for count in [0, ACCOUNT_COUNT]:
            if count:
                members.run(f"pyralog-testnet load --node {members.rpc(members.signer())} --accounts {count} --rate 1 --seconds 1")
            times = []
            for _ in range(KILL_COUNT):
                signer = members.signer()
                transfer = f"pyralog tx transfer dev-1 1 --from dev-0 --wait --node {members.rpc((signer + 1) % 3)}"
                members.run(transfer)
                start = time.monotonic()
                members.kill(signer)
                members.run(transfer)
                times.append(time.monotonic() - start)
                members.start(signer)
            medians.append(statistics.median(times))
            print(f"failover with {count} accounts: median {medians[-1]:.2f} s, max {max(times):.2f} s", flush=True)
    print(f"ratio {medians[1] / medians[0]:.2f}")


def measure_import():
    with participant() as members:
        (members.directory / "password").touch(0o600)
        (members.directory / "password").write_text("a password of the benchmark\n")
        members.run("pyralog keys new val --password-file password")
        members.run("pyralog network genesis new --chain-id bench net.toml")
        members.run("pyralog network genesis add-validator net.toml --name val --stake 100 --key val --password-file password")
        genesis = members.directory / "net.toml"
        genesis.write_text(genesis.read_text().replace("[consensus]\n", '[consensus]\nempty_block_interval = "200ms"\n', 1))
        members.add("--genesis net.toml --validator-key val --password-file password")
        members.grow("--password-file password")
        members.sql(0, "CREATE TABLE t (id int PRIMARY KEY, v text)")
        rows = "INSERT INTO t SELECT n, repeat(md5(n::text), 16) FROM generate_series({0} * 200000, {0} * 200000 + 199999) n"
        for name, statements in [("idle", ["SELECT 1"]), ("import of 3 × 100 MB", map(rows.format, range(3)))]:
            first, takeovers, start = members.sql(0, "SELECT max(height) FROM chain.blocks"), members.takeover_count(), time.monotonic()
            for statement in statements:
                members.sql(0, statement) or sys.exit(f"{statement} failed")
            time.sleep(5)
            times = members.sql(0, f"SELECT extract(epoch FROM time) FROM chain.blocks WHERE height >= {first} ORDER BY height")
            intervals = [float(later) - float(earlier) for earlier, later in pairwise(times.split())]
            print(
                f"{name}: {time.monotonic() - start:.0f} s; block interval: median {statistics.median(intervals):.2f} s, "
                f"max {max(intervals):.2f} s; {members.takeover_count() - takeovers} takeovers",
                flush=True,
            )


PARTS = {"rates": measure_rates, "failover": measure_failover, "import": measure_import}
for part in sys.argv[2:] or PARTS:
    PARTS[part]()
