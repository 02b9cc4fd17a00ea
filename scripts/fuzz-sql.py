#!/usr/bin/env python3
"""Sends random queries to both engines and to PostgreSQL. Fails after a crash, hang, internal error or wrong answer.

  sqlsmith   statements of SQLsmith, which reads Pyralog's catalogue
  logic      the checks of SQLancer on random tables and indexes. TLP: the rows for which a condition is true, false
             and NULL are together all rows. NoREC: WHERE finds as many rows as the condition is true for

Errors are not compared, because the order of evaluation is unspecified. Each round has a seed, which repeats it.
"""

import argparse
import itertools
import random
import re
import subprocess
import sys
import time
from collections import Counter

from sqltest import servers
from sqltest.generate import Generator
from sqltest.wire import HANG, INTERNAL_ERROR, LOST, Client

ENGINES = ("row", "datafusion")
QUERIES_PER_ROUND = 100
# Rows are stored in the order of their keys, so `LIMIT 1 OFFSET n` of a table finds the same one everywhere.
SQLSMITH_SCHEMA = """
CREATE TABLE a (id int PRIMARY KEY, s smallint, t text, n numeric(10,2), d date, b boolean);
CREATE TABLE b (id bigint PRIMARY KEY, a_id int REFERENCES a, v varchar(8), f float8, ts timestamp, i interval);
CREATE TABLE c (id int PRIMARY KEY, j jsonb, l int[], y bytea, tz timestamptz, n numeric);
CREATE INDEX ON b (a_id, v);
CREATE VIEW v AS SELECT id, t || 'x' AS t, s + 1 AS s FROM a;
INSERT INTO a VALUES (1, 0, '', 1.5, '2000-01-01', true), (2, NULL, 'a', -2, NULL, false), (3, 7, NULL, NULL, '2024-02-29', NULL),
  (4, -3, 'Ab c', 0, '1969-12-31', true);
INSERT INTO b VALUES (1, 1, 'a', 0.5, '2000-01-01 12:00', '1 day'), (2, 1, 'b', NULL, NULL, '-1 month'),
  (3, 3, NULL, -4, '1999-12-31', NULL), (40, NULL, '%', 16, '2024-02-29', '90 minutes');
INSERT INTO c VALUES (1, '{"a": [1, null]}', '{1,2}', 'ab', '2000-01-01 00:00+02', 10), (2, '[]', '{}', '', NULL, 0.25),
  (5, NULL, '{NULL,3}', NULL, '2020-06-01 00:00+00', NULL);
"""


class Fuzzer:
    def __init__(self, subject, oracle):
        self.port, self.counts, self.seed = subject.port, Counter(), 0
        self.clients = {engine: Client(subject.port, 20, TimeZone="UTC") for engine in ENGINES}
        self.clients["postgres"] = Client(oracle.port, 20, TimeZone="UTC")

    def begin_round(self, seed):
        self.seed = seed
        for name, client in self.clients.items():
            client.connect()
            if name != "datafusion":
                client.rows("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
            if name in ENGINES:
                client.rows(f"SET pyralog.engine = '{name}'")

    def report(self, problem, sql):
        self.counts["problems"] += 1
        print(f"seed {self.seed}: {problem[:600]}\n  {' '.join(sql.split())};")

    def run(self, sql, names=None, is_write=False):
        """Returns the rows of each server and engine that has no error; for a write, its tags."""
        results = {}
        for name in names or self.clients:
            client = self.clients[name]
            answer = client.run(f"BEGIN; SET LOCAL statement_timeout = '3s'; {sql}")
            client.run("ROLLBACK")
            self.counts[f"{name} {'errors' if answer.state else 'answers'}"] += 1
            if name in ENGINES and answer.state in (HANG, LOST, INTERNAL_ERROR):
                self.report(f"{name}: {answer.state} {answer.message}", sql)
            if not answer.state:
                results[name] = Counter(answer.tags if is_write else map(canonical, answer.rows, itertools.repeat(answer.columns)))
        return results

    def compare(self, sql, is_write=False):
        results = self.run(sql, is_write=is_write)
        for (one, rows), (two, others) in itertools.pairwise(results.items()):
            self.counts["comparisons"] += 1
            if rows != others:
                self.report(f"only {one}: {list(rows - others)[:2]}; only {two}: {list(others - rows)[:2]}", sql)
                break
        return results

    def check_equivalent(self, check, first, second):
        results, others = self.compare(first), self.compare(second)
        for engine in results.keys() & others.keys() & set(ENGINES):
            self.counts[check] += 1
            if results[engine] != others[engine]:
                self.report(f"{engine} fails {check}", f"{first}; {second}")

    def logic(self):
        generator = Generator(random.Random(self.seed))
        for sql in generator.schema():
            own, expected = (self.clients[name].run(sql) for name in ("row", "postgres"))
            if own.state != expected.state:
                return self.report(f"'{own.state}' instead of '{expected.state}': {own.message}", sql)
        for _ in range(QUERIES_PER_ROUND):
            self.check_logic(generator)

    def check_logic(self, generator):
        source, scope = generator.source(generator.choice([1, 1, 2, 2, 3]))
        condition = generator.expression("bool", scope, generator.choice([1, 2, 3]))
        key, value = (generator.choice([name for name, family in scope if family == "int"]) for _ in range(2))

        def partitioned(query, condition=condition, operator="UNION ALL"):
            return f" {operator} ".join(f"{query} {part}" for part in (condition, f"NOT {condition}", f"{condition} IS NULL"))

        match generator.choice(["where", "where", "norec", "norec", "distinct", "aggregate", "having", "delete"]):
            case "where":
                query = f"SELECT * FROM {source}"
                self.check_equivalent("TLP", query, partitioned(f"{query} WHERE"))
                self.compare(f"SELECT *, {generator.expression(generator.family(scope), scope, 3)} FROM {source} WHERE {condition}")
            case "norec":
                unoptimized = f"SELECT coalesce(sum({condition}::int), 0) FROM {source}"
                self.check_equivalent("NoREC", f"SELECT count(*) FROM {source} WHERE {condition}", unoptimized)
            case "distinct":
                query = f"SELECT DISTINCT {key}, {value} + 0 FROM {source}"
                self.check_equivalent("TLP", query, partitioned(f"{query} WHERE", operator="UNION"))
                order = generator.choice(["", "DESC", "NULLS FIRST"])
                self.compare(f"SELECT {key} FROM {source} WHERE {condition} ORDER BY 1 {order} LIMIT 2")
            case "aggregate":
                query = f"SELECT min({key}) a, sum({value}) b, count({generator.choice(scope)[0]}) c FROM {source}"
                self.check_equivalent("TLP", query, f"SELECT min(a), sum(b), sum(c) FROM ({partitioned(f'{query} WHERE')}) parts")
            case "having":
                query = f"SELECT {key}, count(DISTINCT {value}) FROM {source} GROUP BY {key}"
                having = generator.expression("bool", [(key, "int"), (f"max({value})", "int")], 2)
                self.check_equivalent("TLP", query, partitioned(f"{query} HAVING", having))
            case "delete":
                table, scope = generator.aliased("t0", generator.tables["t0"])
                self.compare(f"DELETE FROM {table} WHERE {generator.expression('bool', scope, 2)} RETURNING *")

    def sqlsmith(self):
        for name in ("row", "postgres"):
            self.clients[name].rows(SQLSMITH_SCHEMA)
        immutable = self.clients["postgres"].rows("SELECT proname FROM pg_proc GROUP BY 1 HAVING bool_or(provolatile = 'i')")
        immutable = {name for name, in immutable}
        command = ["sqlsmith", f"--target=host=127.0.0.1 port={self.port} user=postgres dbname=pyralog", "--dry-run"]
        command += ["--exclude-catalog", f"--seed={self.seed}", f"--max-queries={10 * QUERIES_PER_ROUND}"]
        generated = subprocess.run(command, capture_output=True, text=True)
        if generated.returncode:
            raise SystemExit(generated.stderr)
        for sql in generated.stdout.split(";\n")[:-1]:
            # TABLESAMPLE is refused, which would end most statements early.
            sql = re.sub(r"tablesample \w+ \([\d.]+\)", "", sql).strip()
            functions = set(re.findall(r"pg_catalog\.(\w+)\(", sql))
            # It would end our own sessions.
            if "pg_terminate_backend" in functions:
                continue
            # Without ORDER BY, a limit leaves the rows open.
            unlimited = re.sub(r"limit \d+\b(?! offset)", "", sql)
            is_determined = functions <= immutable and not any(name.endswith("_agg") for name in functions)
            if is_determined:
                self.compare(unlimited, is_write=not sql.lower().startswith(("select", "with")))
            if not is_determined or unlimited != sql:
                self.run(sql, ENGINES)


def canonical(row, columns):
    """Rounds floating-point values, whose last digits depend on the library and on the order of a sum."""
    digits = {700: 5, 701: 12}
    return tuple(
        f"{float(value):.{digits[type_id]}g}" if value and type_id in digits else value for value, (_, type_id) in zip(row, columns)
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="pyralog-node")
    parser.add_argument("mode", choices=["sqlsmith", "logic"])
    parser.add_argument("--seconds", type=float, default=0, help="begin further rounds for this long")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30), help="seed of the first round")
    options = parser.parse_args()
    sys.stdout.reconfigure(errors="backslashreplace", line_buffering=True)
    if options.mode == "sqlsmith":
        servers.install("sqlsmith", "sqlsmith")
    with servers.pyralog(options.program, memory_bytes=4 << 30) as subject, servers.postgres() as oracle:
        fuzzer, deadline = Fuzzer(subject, oracle), time.monotonic() + options.seconds
        for seed in itertools.count(options.seed):
            fuzzer.begin_round(seed)
            getattr(fuzzer, options.mode)()
            if time.monotonic() > deadline:
                break
        for panic in subject.panics():
            fuzzer.report(panic, "")
        print(f"{options.mode}: seeds {options.seed} to {seed}, {subject.cpu_seconds():.0f} CPU seconds of the server")
    print(*(f"{count:10} {name}" for name, count in sorted(fuzzer.counts.items())), sep="\n")
    sys.exit(fuzzer.counts["problems"] > 0 or fuzzer.counts["comparisons"] == 0)


if __name__ == "__main__":
    main()
