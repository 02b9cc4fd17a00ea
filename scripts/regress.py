#!/usr/bin/env python3
"""Runs PostgreSQL's regression suite against one server, and compares each answer with PostgreSQL's.

Fails after a crash, hang or internal error; if an answer differs that differences.txt does not list, or a listed
one no longer differs; and if the score of a file is lower than in scores.txt. Otherwise it writes the new scores
and the compatibility page. sqltest/lockstep.py has the rules of the comparison.
"""

import argparse
import json
import re
import sys
from collections import Counter
from dataclasses import asdict
from pathlib import Path

from sqltest import servers
from sqltest.lockstep import FAILURES, Lockstep

ROOT = Path(__file__).resolve().parent.parent
SCORES = ROOT / "cluster/sql/testdata/regress/scores.txt"
DIFFERENCES = ROOT / "cluster/sql/testdata/regress/differences.txt"
PAGE = ROOT / "docs/src/spec/compatibility.md"
# Verdict of a listed statement whose answer depends on time or chance.
VARIES = "varies"


def read_differences():
    """Returns the verdict and the reason of each listed statement, by its file and key."""
    listed, reason = {}, None
    for line in DIFFERENCES.read_text().splitlines():
        if line.startswith("## "):
            reason = line[3:]
        elif line and not line.startswith("#"):
            file, key, verdict = line.split()[:3]
            listed[file, key] = (verdict, reason)
    return listed


def read_scores():
    lines = (line.split() for line in SCORES.read_text().splitlines() if not line.startswith("#"))
    return {file: int(equal) for file, equal, _ in lines}


def find_problem(result, listed):
    verdict, _ = listed.get((result.file, result.key), (None, None))
    if result.verdict in FAILURES or result.is_different() and verdict not in (result.verdict, VARIES):
        return result.describe()
    if verdict not in (None, VARIES, result.verdict):
        return f"{result.file}:{result.line} {result.key} no longer differs; remove it from {DIFFERENCES.name}"
    return None


def write_results(version, scores, listed):
    lines = [f"{file} {equal} {valid}\n" for file, (equal, valid) in sorted(scores.items())]
    SCORES.write_text("# File, statements with PostgreSQL's answer, valid statements. `make regress` writes it.\n" + "".join(lines))
    equal, valid = map(sum, zip(*scores.values()))
    reasons = Counter(reason for _, reason in listed.values())
    page = [
        "# Compatibility with PostgreSQL",
        "",
        "<!-- `make regress` writes this page. -->",
        "",
        f"The regression suite of PostgreSQL {version} has {valid:,} valid statements, not counting `EXPLAIN`. Pyralog "
        f"gives PostgreSQL's answer to **{equal:,} ({equal / valid:.1%})**. It refuses most others, or they depend on "
        "a statement that it has refused. [SQL](sql.md) describes what is supported.",
        "",
        "## Different answers",
        "",
        "The suite also runs in lockstep: PostgreSQL skips what Pyralog refuses, so both have the same data. A refusal "
        "is the error `0A000`, or `42883` or `42704` for a missing function, operator, type or setting. All other "
        "statements, valid or not, have the same tags, columns and rows, or the same SQLSTATE, except for the plans of "
        f"`EXPLAIN` and these {len(listed)}. `{DIFFERENCES.relative_to(ROOT)}` names each.",
        "",
        "| statements | reason |",
        "|---:|---|",
        *(f"| {count} | {reason} |" for reason, count in reasons.most_common()),
        "",
        "## Score of each file",
        "",
        "| file | equal | valid | share |",
        "|---|---:|---:|---:|",
        *(f"| `{file}` | {own} | {total} | {own / total:.0%} |" for file, (own, total) in sorted(scores.items()) if total),
    ]
    PAGE.write_text("\n".join(page) + "\n")


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="pyralog-node")
    parser.add_argument("suites", type=Path, help="folder of postgres-suites.sh")
    parser.add_argument("--only", nargs="+", metavar="FILE", help="run test_setup and these files, without scores")
    parser.add_argument("--show", action="store_true", help="print the listed differences too")
    parser.add_argument("--log", type=argparse.FileType("w"), help="write a line of JSON for each statement")
    parser.add_argument("--timeout", type=float, default=120, help="cancel a statement after these seconds")
    return parser.parse_args()


def main():
    options = parse_options()
    sys.stdout.reconfigure(errors="backslashreplace", line_buffering=True)
    suite = options.suites.resolve() / "regress"
    version = (options.suites / "version").read_text().strip()
    schedule = " ".join(re.findall(r"^test:(.*)", (suite / "parallel_schedule").read_text(), re.M)).split()
    files = dict.fromkeys(["test_setup", *options.only]) if options.only else schedule
    listed, old_scores, scores, problems = read_differences(), read_scores(), {}, []

    def report(problem):
        problems.append(problem)
        print(problem)

    with servers.pyralog(options.program) as subject, servers.postgres() as reference, servers.postgres() as twin:
        lockstep = Lockstep(suite, subject, reference, twin, options.timeout)
        [(installed,)] = lockstep.reference.rows("SHOW server_version")
        if int(installed.split()[0].split(".")[1]) < int(version.split(".")[1]):
            raise SystemExit(f"PostgreSQL {installed} is older than its suite {version}; run scripts/install.sh postgresql-15")
        for file in files:
            equal = valid = 0
            for result in lockstep.run_file(file):
                valid += result.is_valid
                equal += result.is_scored and (file, result.key) not in listed
                if problem := find_problem(result, listed):
                    report(problem)
                elif options.show and result.is_different():
                    print(result.describe())
                if options.log:
                    description = result.describe() if result.is_different() else None
                    del result.expected.rows[5:], result.actual.rows[5:]
                    print(json.dumps(asdict(result) | {"description": description}), file=options.log, flush=True)
            scores[file] = (equal, valid)
            print(f"{file:28}{equal:5} of {valid}")
            if not options.only and equal < old_scores.get(file, 0):
                report(f"{file}: the score was {old_scores[file]}")
        for panic in subject.panics():
            report(panic)
    print("{:28}{:5} of {}".format("all", *map(sum, zip(*scores.values()))))
    if problems:
        raise SystemExit(f"{len(problems)} problems; see above")
    if not options.only:
        write_results(version, scores, listed)


if __name__ == "__main__":
    main()
