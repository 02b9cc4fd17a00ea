"""Disposable servers with an empty database `pyralog` and the superuser `postgres`."""

import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .wire import Client

POSTGRES_PROGRAMS = Path("/usr/lib/postgresql/15/bin")

# Lets the contexts below stop their servers.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


@dataclass
class Server:
    port: int
    process: subprocess.Popen
    log: Path

    def cpu_seconds(self):
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def panics(self):
        return re.findall(r"panicked at .*\n.*", self.log.read_text(errors="replace"))


def install(program, package):
    """Installs a Debian package, unless its program exists."""
    if not shutil.which(program):
        subprocess.run([Path(__file__).parent.parent / "install.sh", package], check=True)


@contextmanager
def running(command, log, ready, stop_signal, **options):
    """Yields a process and the match of `ready` in its output."""
    with log.open("w") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, **options)
    try:
        while not (found := re.search(ready, log.read_text())):
            if process.poll() is not None:
                raise SystemExit(f"{command[0]} did not start")
            time.sleep(0.05)
        yield process, found
    finally:
        if process.poll() is not None:
            print(f"{command[0]} ended with {process.returncode}:\n{log.read_text(errors='replace')[-4000:]}")
        process.send_signal(stop_signal)
        process.wait()


@contextmanager
def pyralog(program, memory_bytes=None):
    """Starts `pyralog-node` as a database, optionally with a limit for its memory."""

    def limit_memory():
        if memory_bytes:
            resource.setrlimit(resource.RLIMIT_DATA, (memory_bytes, memory_bytes))

    with tempfile.TemporaryDirectory() as folder:
        command = [Path(program).resolve(), "--role", "pyramid", "--home", f"{folder}/home", "--with-unused-ports"]
        log = Path(folder, "log")
        with running(command, log, r" -p (\d+) ", signal.SIGKILL, preexec_fn=limit_memory) as (process, found):
            yield Server(int(found[1]), process, log)


@contextmanager
def postgres():
    """Starts PostgreSQL 15 with Pyralog's encoding and collation."""
    install(POSTGRES_PROGRAMS / "initdb", "postgresql-15")
    with tempfile.TemporaryDirectory() as folder:
        options = {"cwd": folder}
        # It refuses to run as root.
        if os.geteuid() == 0:
            shutil.chown(folder, "postgres")
            options["user"] = "postgres"
        initdb = [POSTGRES_PROGRAMS / "initdb", "data", "--username=postgres", "--auth=trust", "--no-sync"]
        initdb += ["--encoding=UTF8", "--locale=C"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **options)
        with socket.create_server(("127.0.0.1", 0)) as unused:
            port = unused.getsockname()[1]
        command = [POSTGRES_PROGRAMS / "postgres", "-D", "data", "-k", folder, "-p", str(port)]
        # Without autovacuum, plans and so the order of rows are the same in each run.
        command += ["--fsync=off", "--jit=off", "--autovacuum=off", "--log_min_error_statement=panic"]
        log = Path(folder, "log")
        with running(command, log, "ready to accept", signal.SIGQUIT, **options) as (process, _):
            Client(port, database="postgres").rows("CREATE DATABASE pyralog")
            yield Server(port, process, log)
