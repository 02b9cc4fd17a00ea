#!/usr/bin/env python3
"""Calls every function with extreme arguments on a server that has 1 GB of memory, and runs hostile statements.

Each statement must end with a result or an error. A long one is canceled, and must stop within a second. Meanwhile
another client must log in and get an answer. Times are CPU times of the server, so a busy machine changes nothing.
"""

import argparse
import itertools
import random
import re
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from sqltest import servers
from sqltest.wire import HANG, INTERNAL_ERROR, LOST, TIMEOUT, Client

SQL = Path(__file__).resolve().parent.parent / "cluster/sql"
MEMORY_BYTES = 10**9
# Lengths of arguments: short, long enough for quadratic time, and close to the limit.
SHORT, LONG, LONGEST = 300, 300_000, 14_000_000
SECONDS_MAX = 1.0
# Types for `anyelement`, `anyarray` and `any`.
POLYMORPHIC = [
    ("text", "_text", "text"),
    ("int4", "_int4", "jsonb"),
    ("numeric", "_numeric", "_text"),
    ("float8", "_float8", "record"),
]
# It waits without CPU time.
SKIPPED = "function pg_sleep("


def times(count, text, separator=", "):
    return separator.join(text.replace("#", str(number)) for number in range(count))


def statements():
    """Returns hostile statements by their names."""
    series = "generate_series(1, 100000000) g"
    return {
        "wide row": "SELECT " + times(60, "repeat('a', 14000000 + #)"),
        "large row": "SELECT repeat(chr(1), 14000000)::bytea",
        "nested rows": "SELECT " + times(100, "ROW(" * 24 + "'\"'" + ")" * 24),
        "sort": f"SELECT g FROM {series} ORDER BY -g",
        "groups": f"SELECT g::text, count(*) FROM {series} GROUP BY 1",
        "distinct": f"SELECT count(DISTINCT g) FROM {series}",
        "join": f"SELECT count(*) FROM generate_series(1, 100000000) h JOIN {series} ON g = h",
        "window": "SELECT array_agg(g) OVER (ORDER BY g) FROM generate_series(1, 500000) g",
        "aggregate": f"SELECT jsonb_agg(ARRAY[g]) FROM {series}",
        "large read": "SELECT " + times(100, "max(repeat(a::text, 500 + #))") + " FROM t",
        "large join": "SELECT x.a, y.a FROM t x JOIN t y ON x.a % 2 = y.a % 2 GROUP BY 1, 2",
        "small writes": "INSERT INTO u SELECT g FROM generate_series(1, 200000) g",
        "large writes": "INSERT INTO u SELECT repeat('a', 500000 + g) FROM generate_series(1, 100) g",
        "cursor": f"BEGIN; DECLARE c CURSOR FOR SELECT g FROM {series}; FETCH ALL c",
        "names": "SELECT has_table_privilege(repeat('a.', 7000000), 'select')",
        "constants": "SELECT " + times(1500, "exp(5000.#)"),
        "long list": "SELECT 1 IN (" + "1," * 7_000_000 + "1)",
        "long values": "SELECT count(*) FROM (VALUES " + times(50_000, "(#)") + ") v",
        "long literal": "SELECT '[" + "[]," * 5_000_000 + "0]'::jsonb IS NULL",
        "long message": "SELECT 1" + " " * 60_000_000,
        "many statements": "SELECT factorial(300) > 0;" * 20_000,
        "many joins": "SELECT 1 FROM t " + times(500, "JOIN t t# ON t#.a = t.a", " ") + " LIMIT 0",
        "deep plan": "SELECT 1 FROM t " + times(900, "JOIN t t# ON t#.a = t.a", " ") + " LIMIT 0",
        "many conditions": "SELECT 1 FROM t WHERE " + " OR ".join([times(15_000, "a <> #", " AND ")] * 2) + " LIMIT 0",
        "many aggregates": "SELECT ARRAY[" + times(30_000, "max(#)") + "]",
        "block": "DO $$ BEGIN " + "PERFORM count(*) FROM generate_series(1, 3000);" * 5_000 + " END $$",
    }


def hoards():
    """Returns statements that leave an object in their session. `#` stands for a number."""
    query = "SELECT " + times(400, "a", " + ") + " FROM t"
    return {
        "statements": f"PREPARE p# AS {query}",
        "plans of views": "PREPARE p# AS TABLE information_schema.columns",
        "cursors": f"DECLARE c# CURSOR FOR {query}; FETCH c#",
        "notifications": "SELECT count(pg_notify('c#', repeat('x', 7900) || g)) FROM generate_series(1, 9) g",
        "savepoints": "SAVEPOINT s; SELECT set_config('search_path', repeat('a,', 5000) || 'a#', true) ISNULL",
        "catalogues": "SAVEPOINT s; CREATE TEMP TABLE t# (a int UNIQUE, b int UNIQUE, c int UNIQUE)",
    }


def cast(expression, name):
    if name == "record":
        return expression
    return f"({expression})::" + (f"{name[1:]}[]" if name[0] == "_" else f'"{name}"')


def read_extremes():
    """Returns expressions by the names of their types."""
    extremes = {}
    for names, expression in re.findall(r"^([\w ]+): (.*)", (SQL / "testdata/extremes.txt").read_text(), re.M):
        for name in names.split():
            extremes.setdefault(name, []).append(cast(expression, name))
    return extremes


def read_signatures():
    own = re.findall(r'^function [^"\n]*', (SQL / "src/expression/signature.rs").read_text(), re.M)
    return (SQL / "src/expression/signatures.txt").read_text().splitlines() + own


def parse(signature):
    """Returns the template of a call, and the types of its arguments."""
    kind, name, rest, *_ = signature.split()
    if kind == "cast":
        return cast("{}", rest), [name]
    if kind == "operator":
        return "{} " * rest.count(",") + name + " {}", rest.split(",")
    name, arguments = re.match(r"\w+ (\w+)\((.*?)\)", signature).groups()
    arguments = re.sub(r"variadic (?:\w+ )?_?(\w+)", r"\1,\1", arguments)
    types = [argument.split(" = ")[0].split()[-1] for argument in arguments.split(",") if argument]
    slots = times(len(types), "{}")
    if kind == "function":
        return f'pg_catalog."{name}"({slots})', types
    if kind == "window":
        call = f"{name}({slots}) OVER ()"
    elif re.search("mode|percent|rank|cume", name):
        call = f"{name}({slots[4:]}) WITHIN GROUP (ORDER BY {{}})"
    else:
        call = f"{name}({slots or '*'})"
    return call + " FROM generate_series(1, 2)", types


def choose_arguments(types, extremes, rng):
    element, array, anything = rng.choice(POLYMORPHIC)
    chosen = {"any": anything, "anyenum": "mood", "anyarray": array, "anycompatiblearray": array}
    names = [chosen.get(name, element) if name.startswith("any") else name for name in types]
    return tuple(rng.choice(extremes[name] + [cast("NULL", name)]) for name in names)


class Checker:
    """Runs statements, and counts those that fail."""

    def __init__(self, server):
        self.server, self.threads = server, ThreadPoolExecutor(16)
        # Takes the process id 2, which is an argument of `pg_terminate_backend`.
        Client(server.port).close()
        self.clients = [Client(server.port, timeout=300, user="eve") for _ in range(8)]
        self.count, self.failure_count, self.costs = 0, 0, {}

    def wait(self, futures, seconds_max):
        """Waits for the futures, or until the server has worked this long. Returns its CPU time."""
        start = self.server.cpu_seconds()
        while wait(futures, 0.02).not_done and self.server.cpu_seconds() - start < seconds_max:
            pass
        return self.server.cpu_seconds() - start

    def log_in(self):
        client = Client(self.server.port)
        answer = client.run("SELECT a FROM t WHERE a < 3 ORDER BY -a")
        client.close()
        return answer

    def cost(self, argument):
        """Returns the time that it takes to build an argument."""
        if argument not in self.costs:
            self.costs[argument] = self.wait([self.threads.submit(self.clients[0].run, f"SELECT {argument} ISNULL")], 60)
        return self.costs[argument]

    def check(self, sql, cancel_after, session_count=1):
        clients, problems = self.clients[:session_count], []
        running = [self.threads.submit(client.run, sql) for client in clients]
        self.wait(running, cancel_after)
        if wait(running, 0).not_done:
            other = self.threads.submit(self.log_in)
            if self.wait([other], 2 * SECONDS_MAX * session_count) > SECONDS_MAX * session_count or other.result().state:
                problems.append("another session got no answer")
            for client in clients:
                client.cancel()
            if (seconds := self.wait(running, 60)) > SECONDS_MAX * session_count:
                problems.append(f"cancellation took {seconds:.1f} s")
        for client, future in zip(clients, running):
            answer = future.result()
            if answer.state in (HANG, INTERNAL_ERROR, LOST, TIMEOUT):
                problems.append(f"{answer.state} {answer.message[:100]}")
            if client.status != b"I":
                client.run("ROLLBACK")
        self.count += 1
        if problems:
            self.failure_count += 1
            print(f"{'; '.join(sorted(set(problems)))}: {sql[:400]}", flush=True)

    def check_hoard(self, sql):
        """Lets the sessions collect objects until they are refused. They must then be able to drop them."""
        for client in self.clients:
            client.rows("BEGIN")
            for number in range(1_000):
                if client.run(sql.replace("#", str(number))).state:
                    break
        self.count += 1
        if self.log_in().state:
            self.failure_count += 1
            print(f"another session got no answer: {sql[:400]}", flush=True)
        for client in reversed(self.clients):
            client.rows("ROLLBACK")
            client.rows("DISCARD ALL")

    def check_signature(self, signature, extremes, rng, scale):
        template, types = parse(signature)
        for length, count in (SHORT, 20), (LONG, 3), (LONGEST, 1):
            calls = dict.fromkeys(choose_arguments(types, extremes, rng) for _ in range(30 * scale))
            calls = (call for call in calls if length == SHORT or "$N" in "".join(call))
            for call in itertools.islice(calls, count * scale):
                arguments = [argument.replace("$N", str(length)) for argument in call]
                sql = f"SELECT count(x) FROM (SELECT {template.format(*arguments)} LIMIT 3) s (x)"
                # The cancel request must arrive while the function runs.
                self.check(sql, 0.1 + sum(map(self.cost, arguments)))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="path of pyralog-node")
    parser.add_argument("--only", default="", help="select signatures, `statement NAME` or `hoard NAME` by a regular expression")
    parser.add_argument("--seed", type=int, default=0, help="choose other combinations of arguments")
    parser.add_argument("--scale", type=int, default=1, help="multiply the number of calls")
    args = parser.parse_args()
    extremes = read_extremes()
    with servers.pyralog(args.program, MEMORY_BYTES) as server:
        Client(server.port).rows(
            """CREATE USER eve; CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE u (a text);
            CREATE TABLE t (a int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 60000);
            GRANT ALL ON t, u TO eve"""
        )
        checker = Checker(server)
        for signature in read_signatures():
            if re.search(args.only, signature) and not signature.startswith(SKIPPED):
                checker.check_signature(signature, extremes, random.Random(f"{args.seed} {signature}"), args.scale)
        for name, sql in statements().items():
            if re.search(args.only, f"statement {name}"):
                checker.check(sql, 0.3)
                checker.check(sql, 3)
                checker.check(sql, 3, len(checker.clients))
        for name, sql in hoards().items():
            if re.search(args.only, f"hoard {name}"):
                checker.check_hoard(sql)
        panics = sorted(set(server.panics()))
        peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{server.process.pid}/status").read_text())[1])
        print(*panics, f"{checker.count} statements, {checker.failure_count} failures", sep="\n")
        print(f"{server.cpu_seconds():.0f} s of CPU time, at most {peak >> 10} MiB of memory")
    return bool(checker.failure_count or panics)


if __name__ == "__main__":
    sys.exit(main())
