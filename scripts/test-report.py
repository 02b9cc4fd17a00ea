#!/usr/bin/env python3
"""Prints the slowest tests, the time of each phase, and all failures. Fails if a phase has failed.

Usage: test-report.py STATUS. It also fails unless STATUS is 0, because a killed phase leaves no record.
"""

import os
import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

SLOWEST_COUNT = 10


class Phase(NamedTuple):
    """Line written by phase.sh."""

    title: str
    status: int
    seconds: int
    cpu_seconds: int


class Test(NamedTuple):
    """Result of a test, with the command that repeats it."""

    seconds: float
    command: str
    has_failed: bool


def read_phases(path):
    rows = (line.split("\t") for line in path.read_text().splitlines())
    return [Phase(title, *map(int, numbers)) for title, *numbers in rows]


def read_tests():
    for report in Path("target/nextest").glob("*/junit.xml"):
        scale = os.environ.get("PYRALOG_TEST_SCALE") or ("1" if report.parent.name == "long" else "")
        for case in ElementTree.parse(report).iter("testcase"):
            package, _, binary = case.get("classname").partition("::")
            if not binary or binary.startswith("bin/"):
                binary = "lib"
            command = f"make t P={package.removeprefix('pyralog-')} T={binary} F={case.get('name')}"
            if scale:
                command += f" PYRALOG_TEST_SCALE={scale}"
            yield Test(float(case.get("time")), command, any(child.tag in ("failure", "error") for child in case))


def main():
    tests = sorted(read_tests(), reverse=True)
    print("\n== Slowest tests")
    for test in tests[:SLOWEST_COUNT]:
        print(f"{test.seconds:6.0f} s  {test.command}")

    phases = read_phases(Path(os.environ["PYRALOG_TARGET"], "phases"))
    total = Phase("Total", 0, sum(phase.seconds for phase in phases), sum(phase.cpu_seconds for phase in phases))
    print("\n== Phases\n    time   CPU s")
    for phase in [*phases, total]:
        print(f"{phase.seconds // 60:5}:{phase.seconds % 60:02} {phase.cpu_seconds:7}  {phase.title}")
    rocksdb = Path(os.environ.get("ROCKSDB_LIB_DIR", ""), "phase")
    if rocksdb.exists():
        print(f"To compare machines: this one compiled RocksDB in {read_phases(rocksdb)[0].cpu_seconds} CPU s.")

    failures = [phase.title for phase in phases if phase.status] + [test.command for test in tests if test.has_failed]
    if sys.argv[1] != "0" and not failures:
        failures = ["A phase was killed"]
    print("\n== Failed" if failures else "\n== Everything passed", *failures, sep="\n  ")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
