#!/usr/bin/env python3
"""Runs three members as the Helm chart, the compose file and the systemd unit start them.

    deployments.py PROGRAMS [helm|compose|systemd]...

Needs helm, docker-compose, systemd-analyze, psql and PyYAML, but neither root nor a container engine. Each member gets a
network namespace and the mounts of its container. Like a pod, it has a new IP address after each restart.
"""

import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import yaml

PACKAGING = Path(__file__).resolve().parent.parent / "packaging"
NUMBERS = (1, 2, 3)
WAIT_SECONDS_MAX = 120
ADDRESSES = (f"10.0.0.{last}" for last in itertools.count(2))
IMAGE_ENV = dict(re.findall(r"(PYRALOG_\w+)=(\S+)", (PACKAGING / "Containerfile").read_text()))
# Mounts the files of the member in $1, and runs the other arguments.
ENTER = """
for dir in /etc /var/lib /run; do mount -t tmpfs tmpfs $dir; done
ln -s "$PWD/hosts" /etc/hosts
mkdir -p /etc/pyralog /var/lib/pyralog /run/secrets/pyralog
mount --bind etc /etc/pyralog
mount --bind secrets /run/secrets/pyralog
mount --bind "$1" /var/lib/pyralog
shift
exec "$@"
"""


def sh(script):
    """Runs a script, and returns its output. Fails if the script does."""
    return subprocess.run(["bash", "-ec", script], check=True, text=True, stdout=subprocess.PIPE).stdout


def wait_for(script, text):
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while text not in (output := sh(f"({script}) 2>&1 || true")):
        assert time.monotonic() < deadline, f"{script} printed no '{text}':\n{output}"
        time.sleep(0.5)


class Member:
    """Machine or container with a volume."""

    def __init__(self, number, host, command, env):
        self.volume, self.host, self.command, self.env = f"volume-{number}", host, command, env
        self.address = self.process = None

    def connect(self):
        self.address = next(ADDRESSES)
        name, link = self.address, "veth" + self.address.split(".")[-1]
        sh(f"""ip netns add {name}; ip link add {link} type veth peer name eth0 netns {name}
            ip link set {link} master members up; ip -n {name} address add {name}/24 dev eth0
            ip -n {name} link set eth0 up; ip -n {name} link set lo up; ip -n {name} route add default via 10.0.0.1
            sed -i '/ {self.host}$/d' hosts; echo {name} {self.host} >> hosts; mkdir -p {self.volume}""")

    def enter(self, command):
        env = [f"{key}={value}" for key, value in self.env.items()]
        return ["ip", "netns", "exec", self.address, "sh", "-ec", ENTER, "sh", self.volume, "env", *env, *command]

    def script(self, command):
        """Returns a script that runs a command inside."""
        return shlex.join(self.enter(shlex.split(command)))

    def start(self):
        with open(f"{self.volume}.log", "a") as log:
            self.process = subprocess.Popen(self.enter(self.command), stdout=log, stderr=log)

    def wait_until_ready(self):
        wait_for(self.script("curl -s --noproxy * http://127.0.0.1:26660/readyz?verbose"), "check passed")

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()


def create_network():
    sh("""mkdir etc secrets; touch hosts; umask 077; echo secret | tee secrets/postgres.password > secrets/validator.password
        key="validator --home keys --password-file secrets/validator.password"
        pyralog keys new $key 2> /dev/null; pyralog keys export validator --home keys > secrets/validator.json
        pyralog network genesis new --chain-id demo etc/genesis.toml 2> /dev/null
        pyralog network genesis add-validator etc/genesis.toml --name Val --stake 100 --key $key 2> /dev/null
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pyralog -keyout secrets/tls.key -out secrets/tls.crt 2> /dev/null""")


def render_helm():
    options = f"{PACKAGING}/helm --set image=pyralog --set-file genesis=etc/genesis.toml"
    sh(f"helm lint --strict {options}; helm lint --strict {options} --set cluster.secret=pyralog")
    documents = yaml.safe_load_all(sh(f"helm template pyralog {options} --set cluster.secret=pyralog"))
    kinds = {document["kind"]: document for document in documents}
    Path("etc/member.sh").write_text(kinds["ConfigMap"]["data"]["member.sh"])
    spec = kinds["StatefulSet"]["spec"]
    [container] = spec["template"]["spec"]["containers"]
    for number in range(spec["ordinals"]["start"], spec["ordinals"]["start"] + spec["replicas"]):
        pod = f"pyralog-{number}"
        command = [word.replace("$(POD)", pod) for word in container["command"] + container["args"]]
        yield Member(number, f"{pod}.{spec['serviceName']}", command, IMAGE_ENV)


def render_compose():
    sh(f"GRAFANA_PASSWORD=secret docker-compose --file {PACKAGING}/compose.yaml config --quiet")
    project = json.loads(sh(f"docker-compose --file {PACKAGING}/compose.cluster.yaml config --format json"))
    shutil.copy(project["configs"]["member"]["file"], "etc")
    for number, (name, service) in enumerate(project["services"].items(), 1):
        yield Member(number, name, service["entrypoint"] + service["command"], IMAGE_ENV)


def render_systemd():
    unit = (PACKAGING / "pyralog-node.service").read_text()
    Path("pyralog-node.service").write_text(unit.replace("=pyralog-node ", f"={shutil.which('pyralog-node')} "))
    sh("systemd-analyze verify ./pyralog-node.service")
    [start] = re.findall(r"^ExecStart=(.*)", unit, re.M)
    env = dict(re.findall(r"^Environment=(\w+)=(.*)", unit, re.M))
    first, further = re.findall(r"^#PYRALOG_FLAGS=(.*)", (PACKAGING / "node.env").read_text(), re.M)
    for number, flags in zip(NUMBERS, (first, further, further)):
        yield Member(number, f"machine-{number}", start.replace("$PYRALOG_FLAGS", flags).split(), env)


def wait_until_complete(members):
    for member in members:
        member.wait_until_ready()
    for text in ("one more member may fail", "signs"):
        wait_for(members[0].script("pyralog cluster status"), text)


def test_containers(members):
    def query(member, statement):
        return f"PGPASSWORD=secret psql 'postgresql://postgres@{member.address}:25432/pyralog?sslmode=require' -Atc '{statement}'"

    print("all members start at once")
    addresses = " ".join(f"--member {member.host}:25432,{member.host}:26659" for member in members)
    sh(f"pyralog cluster create cluster {addresses} 2> /dev/null; tar -C cluster -cf secrets/members.tar .; chmod 440 secrets/*")
    for member in members:
        member.connect()
        member.start()
    wait_until_complete(members)
    sh(query(members[0], "CREATE TABLE t AS SELECT 4711 AS id"))

    print("they restart one after the other, at new addresses")
    for member in reversed(members):
        member.process.terminate()
        assert member.process.wait() == 0
        member.connect()
        member.start()
        wait_until_complete(members)

    print("a member without its volume does not start under its old number")
    lost = members[2]
    lost.kill()
    # First the node refuses its directory from members.tar; without that file, member.sh refuses to start.
    for exit_code in (74, 78):
        shutil.rmtree(lost.volume)
        lost.connect()
        lost.start()
        assert lost.process.wait(WAIT_SECONDS_MAX) == exit_code
        Path("secrets/members.tar").unlink(missing_ok=True)

    print("a token replaces it")
    wait_for(members[0].script("pyralog cluster remove 3"), "removed member 3")
    Path("secrets/3.token").write_text(sh(members[0].script("pyralog cluster token")))
    lost.start()
    wait_until_complete(members)

    print("all members crash, and start again")
    for member in members:
        member.kill()
    for member in members:
        member.connect()
        member.start()
    wait_until_complete(members)
    wait_for(query(lost, "SELECT id FROM t"), "4711")
    for member in members:
        wait_for(member.script("pyralog node status") + " | tr -s ' '", "peers 2")


def test_services(members):
    print("a validator grows to three members")
    for member in members:
        member.connect()
    sh("cp secrets/validator.password etc/password; install -D secrets/validator.json volume-1/keys/alice.json")
    for member in members:
        if member is not members[0]:
            Path("etc/token").write_text(sh(members[0].script("pyralog cluster token")))
        member.start()
        member.wait_until_ready()
    wait_until_complete(members)

    print("a member is drained, and starts again with the same flags")
    sh(members[0].script("pyralog cluster drain 3"))
    assert members[2].process.wait() == 0
    members[2].start()
    wait_until_complete(members)


DEPLOYMENTS = {
    "helm": (render_helm, test_containers),
    "compose": (render_compose, test_containers),
    "systemd": (render_systemd, test_services),
}


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--map-root-user", "--net", "--mount-proc", "--pid", "--kill-child", *sys.argv])
    os.environ["PATH"] = f"{Path(sys.argv[1]).resolve()}:{os.environ['PATH']}"
    sh("""mount -t tmpfs tmpfs /run; ip link set lo up
        ip link add members up type bridge; ip address add 10.0.0.1/24 dev members""")
    for name in sys.argv[2:] or DEPLOYMENTS:
        print(f"\n== Testing three members with the commands of {name}")
        render, test = DEPLOYMENTS[name]
        with tempfile.TemporaryDirectory() as directory:
            os.chdir(directory)
            create_network()
            members = list(render())
            try:
                test(members)
            except Exception:
                print(sh("tail -n 20 *.log || true"))
                raise
            finally:
                for member in members:
                    member.kill()


main()
