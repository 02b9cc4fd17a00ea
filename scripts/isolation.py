#!/usr/bin/env python3
"""Runs PostgreSQL's isolation specs with its own tester, each against a new server.

The output of a spec must equal PostgreSQL's, or differ exactly as cluster/session/testdata/isolation.txt lists.
"""

import argparse
import difflib
import hashlib
import os
import subprocess
from pathlib import Path

from sqltest import servers

TESTER = servers.POSTGRES_PROGRAMS.parent / "lib/pgxs/src/test/isolation/isolationtester"
LIST = Path(__file__).resolve().parent.parent / "cluster/session/testdata/isolation.txt"
# Time after which the tester cancels a step. Too low: steps fail on a busy machine. Too high: a spec in which
# Pyralog waits and PostgreSQL does not takes long.
STEP_SECONDS_MAX = 15


def read_list():
    """Returns the fingerprint of each listed spec."""
    lines = [line.split(maxsplit=2) for line in LIST.read_text().splitlines() if line and not line.startswith("#")]
    return {name: fingerprint for name, fingerprint, _reason in lines}


def run_spec(program, spec):
    """Returns the lines that the tester prints, up to the first step that it has to cancel."""
    environment = os.environ | {
        "PGAPPNAME": f"isolation/{spec.stem}",
        "PGISOLATIONTIMEOUT": str(STEP_SECONDS_MAX),
        # The tester has no timeout for a teardown, which waits if a permutation leaves a transaction open.
        "PGOPTIONS": f"-c lock_timeout={STEP_SECONDS_MAX + 5}s",
    }
    lines = []
    with servers.pyralog(program) as server, spec.open() as text:
        command = [TESTER, f"host=127.0.0.1 port={server.port} user=postgres dbname=pyralog"]
        with subprocess.Popen(
            command, stdin=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment, text=True
        ) as tester:
            for line in tester.stdout:
                if line.startswith("isolationtester: canceling step"):
                    lines.append(line.partition(" after ")[0])
                    tester.kill()
                    break
                lines.append(line.rstrip("\n"))
        if server.panics() or server.process.poll() is not None:
            raise SystemExit(f"{spec.stem}: the server failed: {server.panics()}")
    return lines


def compare(spec, lines):
    """Returns a fingerprint and the difference to the closest expected output; `None` and nothing if it is equal."""
    folder = spec.parent.parent / "expected"
    files = [folder / f"{spec.stem}.out", *sorted(folder.glob(f"{spec.stem}_[0-9].out"))]
    differences = (difflib.unified_diff(file.read_text().splitlines(), lines, n=8, lineterm="") for file in files)
    difference = min(map(list, differences), key=len)
    if not difference:
        return None, []
    failures = [line for line in lines if line.startswith("setup") and "failed: " in line]
    if failures and not any(line.startswith("step ") for line in lines):
        return "setup", failures
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:8], difference


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="path of pyralog-node")
    parser.add_argument("suites", type=Path, help="folder that postgres-suites.sh has filled")
    parser.add_argument("--only", nargs="+", metavar="SPEC", help="run only these specs")
    parser.add_argument("--show", action="store_true", help="print listed differences, too")
    arguments = parser.parse_args()
    servers.install(TESTER, "postgresql-client-15")

    folder = arguments.suites / "isolation/specs"
    listed = read_list()
    names = arguments.only or sorted({spec.stem for spec in folder.glob("*.spec")} | listed.keys())
    found = {}
    for name in names:
        spec = folder / f"{name}.spec"
        found[name], difference = compare(spec, run_spec(arguments.program, spec))
        if found[name] != listed.get(name) or (difference and arguments.show):
            print(f"== {name}: {found[name] or 'equal'}, listed as {listed.get(name, 'equal')}")
            print(*difference, sep="\n", flush=True)
    equal, refused = (list(found.values()).count(fingerprint) for fingerprint in (None, "setup"))
    print(f"{len(names)} specs: {equal} equal, {len(names) - equal - refused} differ, {refused} fail in their setup")
    if unexpected := [name for name in names if found[name] != listed.get(name)]:
        raise SystemExit(f"error: review {', '.join(unexpected)}; then fix the server or update {LIST}")


if __name__ == "__main__":
    main()
