#!/usr/bin/env python3
"""Runs networks on hosts with cut or slow links, each in its own network namespace.

    links.py PROGRAMS [topologies|slow-link|trickle|discovery|internet|sparse]...

topologies   block rate and missed blocks of four staking validators: in a mesh, line, ring and star, and behind sentries
slow-link    bytes and time that a new node with four peers needs for a chain, at 8 and at 1 Mbit/s
trickle      a new node syncs although nineteen of its twenty peers send very slowly
discovery    nodes find each other in a LAN, over IPv6, through a forwarded port, and behind two NAT routers
internet     30 nodes from a DNS seed, with delay, loss, NAT and churn; INTERNET_SECONDS (600) without a stall
sparse       the same with six fixed peers for each node, and no two validators connected

Needs root, ip, tc and nft. Fails if a figure misses its limit.
"""

import ctypes
import fcntl
import json
import multiprocessing
import os
import random
import re
import select
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import combinations, count
from pathlib import Path

PROGRAMS = Path(sys.argv[1]).resolve()
WAIT_SECONDS_MAX = 300
RATE_SECONDS = 20
VALIDATOR_COUNT = 4
TOPOLOGIES = {
    "mesh": list(combinations(range(4), 2)),
    "line": [(0, 1), (1, 2), (2, 3)],
    "ring": [(0, 1), (1, 2), (2, 3), (0, 3)],
    "star": [(0, 1), (0, 2), (0, 3)],
    "sentries": [(host, host + 4) for host in range(4)] + list(combinations(range(4, 8), 2)),
}
NETWORK_NUMBERS = count()
KEY = "--password-file password"
DELAY_SECONDS, LOSS = 0.05, 0.02
STALL_SECONDS = 20
NAT_RULES = """
table ip router {{
    chain outgoing {{ type nat hook postrouting priority 100; oif eth0 masquerade; }}
    chain incoming {{ type nat hook prerouting priority -100; {forwarding} }}
    chain own {{ type filter hook input priority 0; policy drop; }}
}}"""


def ip(line):
    subprocess.run(["ip", *line.split()], check=True)


class Hosts:
    """Hosts on one bridge. Host N has the address 10.57.0.(N + 1)."""

    SETTINGS = "--set p2p.allow_private_addresses=true"

    def __init__(self, directory):
        self.directory, self.switch = Path(directory), f"pyralog-{os.getpid()}-{next(NETWORK_NUMBERS)}"
        self.namespaces, self.processes, self.services = [], {}, []

    def create(self, host_count):
        for name in [self.switch, *map(self.namespace, range(host_count))]:
            ip(f"netns add {name}")
            self.namespaces.append(name)
        ip(f"-n {self.switch} link add bridge up type bridge")
        for host in range(host_count):
            name = self.namespace(host)
            ip(f"-n {self.switch} link add port{host} up master bridge type veth peer name eth0 netns {name}")
            for line in [f"address add {self.address(host)}/24 dev eth0", "link set eth0 up", "link set lo up"]:
                ip(f"-n {name} {line}")

    def add_validators(self, validators, options=""):
        """Writes net.toml."""
        (self.directory / "password").touch(0o600)
        (self.directory / "password").write_text("a password of the test\n")
        self.run(0, f"pyralog network genesis new --chain-id links --membership stake {options} net.toml")
        for host in validators:
            self.run(host, f"pyralog keys new val {KEY}")
            self.run(host, f"pyralog network genesis add-validator net.toml --name v{host} --stake 1000 --key val {KEY}")

    def edit_genesis(self, old, new):
        genesis = self.directory / "net.toml"
        genesis.write_text(genesis.read_text().replace(old, new, 1))

    def peers(self, host):
        return self.query(host, "node peers list").get("connected", [])

    def namespace(self, host):
        return f"{self.switch}-{host}"

    def address(self, host):
        return f"10.57.0.{host + 1}"

    def command(self, host, line):
        program, *words = line.split()
        return ["ip", "netns", "exec", self.namespace(host), "env", f"PYRALOG_HOME={self.directory / str(host)}", PROGRAMS / program, *words]

    def run(self, host, line, check=True):
        done = subprocess.run(self.command(host, line), cwd=self.directory, capture_output=True, text=True)
        if check and done.returncode:
            sys.exit(f"{line}: {done.stderr}")
        return "" if done.returncode else done.stdout

    def query(self, host, line):
        return json.loads(self.run(host, f"pyralog {line} --output json", check=False) or "{}")

    def height(self, host):
        return int(self.query(host, "node status").get("height", 0))

    def start(self, host, arguments):
        """Starts a node, and returns its peer address."""
        path = self.directory / f"{host}.log"
        line = f"pyralog-node {self.SETTINGS} {arguments}"
        with open(path, "w") as log:
            self.processes[host] = subprocess.Popen(self.command(host, line), cwd=self.directory, stdout=log, stderr=log)
        return wait_until(lambda: re.search(r"peer +(\w+)@", path.read_text()))[1] + f"@{self.address(host)}:26656"

    def received_bytes(self, host):
        link = subprocess.run(["ip", "-n", self.namespace(host), "-json", "-stats", "link", "show", "eth0"], capture_output=True, check=True)
        return json.loads(link.stdout)[0]["stats64"]["rx"]["bytes"]


class Internet(Hosts):
    """Hosts with the public addresses 11.57.N.2, behind a router that delays and drops packets and serves the DNS."""

    SETTINGS = ""

    def create(self, host_count):
        self.add_namespace(self.switch)
        self.seed = self.directory / "seed"
        self.seed.touch()
        for line in ["tuntap add line mode tun", "link set line up txqueuelen 10000", "route add default dev line table 100", "address add 11.57.255.1 dev lo"]:
            ip(f"-n {self.switch} {line}")
        self.services = [multiprocessing.Process(target=serve, args=(self.switch, self.seed)) for serve in [serve_line, serve_dns]]
        for service in self.services:
            service.start()

    def add_namespace(self, name):
        ip(f"netns add {name}")
        self.namespaces.append(name)
        ip(f"-n {name} link set lo up")
        ip(f"netns exec {name} sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0")

    def link(self, upper, port, lower, subnet):
        ip(f"-n {upper} link add {port} up type veth peer name eth0 netns {lower}")
        ip(f"-n {upper} address add {subnet}.1/24 dev {port}")
        for line in [f"address add {subnet}.2/24 dev eth0", "link set eth0 up", f"route add default via {subnet}.1"]:
            ip(f"-n {lower} {line}")

    def add_host(self, host, has_nat=False, is_port_forwarded=False):
        name = self.namespace(host)
        edge = f"{name}-nat" if has_nat else name
        for namespace in {name, edge}:
            self.add_namespace(namespace)
        self.link(self.switch, f"port{host}", edge, f"11.57.{host}")
        ip(f"-n {self.switch} rule add iif port{host} table 100")
        if has_nat:
            self.link(edge, "lan", name, "192.168.0")
            rules = NAT_RULES.format(forwarding="iif eth0 tcp dport 26656 dnat to 192.168.0.2;" if is_port_forwarded else "")
            subprocess.run(["ip", "netns", "exec", edge, "nft", "-f", "-"], input=rules, text=True, check=True)
        Path("/etc/netns", name).mkdir(parents=True)
        Path("/etc/netns", name, "resolv.conf").write_text("nameserver 11.57.255.1\n")

    def address(self, host):
        return f"11.57.{host}.2"


def enter(namespace):
    with open(f"/run/netns/{namespace}") as file:
        assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0


def serve_line(namespace, _):
    """Returns the packets that are routed into the device `line`, late or never."""
    enter(namespace)
    device, queue, chance = os.open("/dev/net/tun", os.O_RDWR), deque(), random.Random(1)
    tunsetiff, tun_without_info = 0x400454CA, 0x1001
    fcntl.ioctl(device, tunsetiff, struct.pack("16sH22x", b"line", tun_without_info))
    while True:
        while queue and queue[0][0] <= time.monotonic():
            os.write(device, queue.popleft()[1])
        if select.select([device], [], [], max(queue[0][0] - time.monotonic(), 0.001) if queue else None)[0]:
            packet = os.read(device, 65536)
            if chance.random() >= LOSS:
                queue.append((time.monotonic() + DELAY_SECONDS, packet))


def serve_dns(namespace, seed):
    """Answers each query with a TXT record for each line of a file."""
    enter(namespace)
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("11.57.255.1", 53))
    while True:
        query, client = server.recvfrom(512)
        texts = [b"dnsaddr=" + line for line in seed.read_bytes().split()]
        records = [struct.pack(">HHHIHB", 0xC00C, 16, 1, 1, len(text) + 1, len(text)) + text for text in texts]
        question = query[12 : query.index(0, 12) + 5]
        server.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, len(records), 0, 0) + question + b"".join(records), client)


@contextmanager
def hosts(host_count, kind=Hosts):
    with tempfile.TemporaryDirectory() as directory:
        network = kind(directory)
        try:
            network.create(host_count)
            yield network
        finally:
            for process in [*network.processes.values(), *network.services]:
                process.kill()
            for process in network.processes.values():
                process.wait()
            for name in network.namespaces:
                ip(f"netns delete {name}")
                shutil.rmtree(f"/etc/netns/{name}", ignore_errors=True)
            if logs := os.environ.get("LOGS"):
                shutil.copytree(directory, Path(logs, network.switch), ignore=lambda _, names: [name for name in names if not name.endswith(".log")])


def wait_until(condition):
    end = time.monotonic() + WAIT_SECONDS_MAX
    while not (value := condition()):
        if time.monotonic() > end:
            sys.exit("timed out")
        time.sleep(0.25)
    return value


def measure_topology(kind, links):
    """Returns the blocks per second, the highest share of missed blocks, and the number of protocol violations."""
    host_count = max(map(max, links)) + 1
    with hosts(host_count) as network:
        network.add_validators(range(VALIDATOR_COUNT), f"--consensus {kind}")
        pace = 'slot_duration = "500ms"' if kind == "pos" else 'empty_block_interval = "200ms"'
        network.edit_genesis("[consensus]\n", f"[consensus]\n{pace}\n")
        for one, other in combinations(range(host_count), 2):
            if (one, other) not in links:
                ip(f"-n {network.namespace(one)} route add blackhole {network.address(other)}")
        peers = []
        for host in range(host_count):
            validator = f"--validator-key val {KEY}" if host < VALIDATOR_COUNT else ""
            peers.append(network.start(host, f"--genesis net.toml --role network {validator} --set p2p.persistent_peers={','.join(peers)}"))
        wait_until(lambda: all(network.height(host) > 20 for host in range(host_count)))

        def sample():
            missed = [int(network.query(host, "query missed-blocks val")["missed"]) for host in range(VALIDATOR_COUNT)]
            return network.height(0), time.monotonic(), missed

        first, start, missed_before = sample()
        time.sleep(RATE_SECONDS)
        last, end, missed = sample()
        violations = sum(log.read_text().count("violation") for log in network.directory.glob("*.log"))
        most_missed = max(after - before for before, after in zip(missed_before, missed))
        return (last - first) / (end - start), most_missed / max(last - first, 1), violations


def measure_topologies():
    print("consensus   topology   blocks/s   of the mesh   missed")
    is_met = True
    for kind in ["tendermint", "pbft", "pos"]:
        with ThreadPoolExecutor(len(TOPOLOGIES)) as pool:
            results = list(pool.map(lambda links: measure_topology(kind, links), TOPOLOGIES.values()))
        for name, (rate, missed, violations) in zip(TOPOLOGIES, results):
            print(f"{kind:11} {name:10} {rate:8.2f} {rate / results[0][0]:13.2f} {missed:8.0%}", flush=True)
            is_met &= rate >= 0.7 * results[0][0] and missed < 0.5 and not violations
    return is_met


def measure_slow_link():
    peer_count, rates = 4, [8, 1]
    with hosts(peer_count + len(rates) + 1) as network:
        peers = [network.start(0, "--dev --role network --data-dir dev --set p2p.enabled=true")]
        full_node = "--genesis dev/genesis.toml --role network --set p2p.persistent_peers="
        peers += [network.start(host, full_node + peers[0]) for host in range(1, peer_count)]
        network.run(0, "pyralog-testnet load --accounts 2000 --rate 2000 --seconds 20")
        height = network.height(0)
        wait_until(lambda: all(network.height(host) >= height for host in range(peer_count)))
        # A single peer on a fast link sends each block once, with little overhead.
        reference = peer_count + len(rates)
        network.start(reference, full_node + peers[0] + " --set p2p.discovery=false")
        wait_until(lambda: network.height(reference) >= height)
        chain_bytes = network.received_bytes(reference)
        print(f"chain of {height} blocks and {chain_bytes / 1e6:.1f} MB\nlink       received   use of the link")
        is_met = True
        for host, megabits in enumerate(rates, peer_count):
            limit = f"qdisc add dev port{host} root tbf rate {megabits}mbit burst 64k latency 200ms"
            subprocess.run(["tc", "-n", network.switch, *limit.split()], check=True)
            network.start(host, full_node + ",".join(peers))
            start = time.monotonic()
            wait_until(lambda: network.height(host) >= height)
            received, use = network.received_bytes(host) / chain_bytes, chain_bytes * 8 / (time.monotonic() - start) / (megabits * 1e6)
            print(f"{megabits} Mbit/s {received:10.2f} {use:17.2f}", flush=True)
            is_met &= received <= 1.2 and use >= 0.7
        return is_met


def measure_trickle():
    peer_count = 20
    with hosts(peer_count + 1) as network:
        limits = "--set p2p.discovery=false --set p2p.connections_per_subnet_max=64"
        peers = [network.start(0, f"--dev --role network --data-dir dev --set p2p.enabled=true {limits}")]
        network.run(0, "pyralog-testnet load --accounts 1000 --rate 2000 --seconds 8")
        height, full_node = network.height(0), f"--genesis dev/genesis.toml --role network {limits} --set p2p.persistent_peers="
        peers += [network.start(host, full_node + peers[0]) for host in range(1, peer_count)]
        for host in range(1, peer_count):
            wait_until(lambda: network.height(host) >= height)
            ip(f"netns exec {network.namespace(host)} tc qdisc add dev eth0 root tbf rate 40kbit burst 8k latency 2s")
        network.start(peer_count, full_node + ",".join(peers))
        start = time.monotonic()
        wait_until(lambda: network.height(peer_count) >= height)
        print(f"synced {network.received_bytes(peer_count) / 1e6:.1f} MB in {time.monotonic() - start:.0f} s; 19 of 20 peers send 5 kB/s", flush=True)
        return network.query(peer_count, f"query block {height}")["id"] == network.query(0, f"query block {height}")["id"]


def check_discovery():
    full_node = "--genesis net.toml --role network"
    validator = f"{full_node} --validator-key val {KEY}"
    with hosts(3) as network:
        network.add_validators([0])
        for host in range(3):
            ip(f"-n {network.namespace(host)} address add fd57::{host + 1}/64 dev eth0 nodad")
        key = network.start(0, f"{validator} --set p2p.listen=[::]:26656").split("@")[0]
        network.start(1, full_node)
        network.start(2, f"{full_node} --set p2p.discovery=false --set p2p.bootstrap_peers={key}@[fd57::1]:26656")
        for host, name in [(1, "found in the LAN"), (2, "connected over IPv6")]:
            wait_until(lambda: network.height(host) > 0)
            print(name, flush=True)
    with hosts(0, Internet) as network:
        for host in range(4):
            network.add_host(host, has_nat=host > 0, is_port_forwarded=host == 3)
        network.add_validators([0])
        network.seed.write_text(network.start(0, validator))
        keys = [network.start(host, f"{full_node} --set p2p.bootstrap_peers=/dnsaddr/seed.test").split("@")[0] for host in [1, 2]]
        start = time.monotonic()
        wait_until(lambda: any(peer["peer"] == keys[1] for peer in network.peers(1)))
        print(f"two nodes behind NAT connected after {time.monotonic() - start:.0f} s", flush=True)
        network.start(3, f"{full_node} --set p2p.bootstrap_peers=/dnsaddr/seed.test")
        wait_until(lambda: network.address(3) in network.query(3, "node peers list")["address"])
        print("forwarded port found", flush=True)
    return True


def measure_internet(has_discovery):
    host_count, validators, chance = 30, range(0, 30, 4), random.Random(1)
    with hosts(0, Internet) as network:
        for host in range(host_count):
            network.add_host(host, has_nat=host % 3 == 2)
        network.add_validators(validators)
        network.edit_genesis("[consensus]\n", '[consensus]\nempty_block_interval = "2s"\n')
        network.run(0, "pyralog network genesis add-peer net.toml /dnsaddr/seed.test")

        addresses = {}

        def start(host):
            validator = f"--validator-key val {KEY}" if host in validators else ""
            peers = "--set p2p.outbound_target=2 --set p2p.inbound_max=4"
            if addresses:
                neighbours = [addresses[(host + distance) % host_count] for distance in [-7, -5, -1, 1, 5, 7]]
                peers = f"--set p2p.persistent_peers_only=true --set p2p.persistent_peers={','.join(neighbours)}"
            return network.start(host, f"--genesis net.toml --role network {validator} {peers}")

        if not has_discovery:
            keys = {}
            for host in range(host_count):
                keys[host] = start(host)
                network.processes[host].kill()
            addresses.update(keys)

        network.seed.write_text("\n".join(map(start, [1, 3, 6, 7])))
        for host in set(range(host_count)) - {1, 3, 6, 7}:
            start(host)
        wait_until(lambda: network.height(0) > 2)
        first, end, restarted = network.height(0), time.monotonic() + int(os.environ.get("INTERNET_SECONDS", 600)), []
        while time.monotonic() < end:
            host = chance.randrange(1, host_count)
            network.processes[host].kill()
            time.sleep(10)
            start(host)
            restarted.append(host)
        last, now = network.height(0), time.time()
        times = [int(network.query(0, f"query block {height}")["block"]["header"]["time"]) / 1000 for height in range(first, last + 1)]
        longest = max(later - earlier for earlier, later in zip(times, times[1:] + [now]))
        wait_until(lambda: all(network.height(host) >= last for host in range(host_count)))
        peer_counts = [len(network.peers(host)) for host in range(host_count)]
        missed = max(int(network.query(host, "query missed-blocks val")["missed"]) for host in validators if host not in restarted)
        bans = sum(log.read_text().count("peer banned") for log in network.directory.glob("*.log"))
        print(f"{last - first} blocks, at most {longest:.1f} s apart; {len(restarted)} restarts; {min(peer_counts)} to {max(peer_counts)} peers; {bans} bans")
        print(f"validators that never restarted missed at most {missed} of {last} blocks")
        return longest < STALL_SECONDS and not bans


PARTS = {
    "topologies": measure_topologies,
    "slow-link": measure_slow_link,
    "trickle": measure_trickle,
    "discovery": check_discovery,
    "internet": lambda: measure_internet(has_discovery=True),
    "sparse": lambda: measure_internet(has_discovery=False),
}
sys.exit(not all([PARTS[part]() for part in sys.argv[2:] or PARTS]))
