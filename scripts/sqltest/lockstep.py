"""Runs the files of the regression suite on Pyralog and on two PostgreSQL servers.

The *reference* runs every statement. It decides which are valid, and gives the score.

The *twin* runs in lockstep: it keeps only the effects of statements that Pyralog has executed. Both have the same
data, so a different answer is no consequence of an earlier refusal.

So that one gap does not hide everything behind it:
  - COPY from and to files goes through the connection.
  - A table of test_setup.sql that Pyralog refuses is tried again with `text` for `name`.
  - In a transaction, a savepoint undoes a failed statement that the reference has executed.
  - The rows of EXPLAIN are not compared. Commands of psql, such as \\d, and C functions are left out.
"""

import hashlib
import re
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from .psql import LIBRARY, Script
from .wire import HANG, INTERNAL_ERROR, LOST, TIMEOUT, UNSUPPORTED, Answer, Client, decode

CONTROL = re.compile(
    r"(^|;)\s*(begin|start|commit|end|rollback|abort|savepoint|release"
    r"|prepare\s+transaction|(re)?set\s+(local\s+)?transaction\w*)\b",
    re.I,
)
COPY_FILE = re.compile(r"^(copy\b.*?\b)(from|to)\s+'(/[^']*)'", re.I | re.S)
FIRST_USER_ID = 16384
# Errors for a function, operator, type or setting that Pyralog lacks.
MISSING = ("42883", "42704")
FAILURES = (LOST, HANG, TIMEOUT, INTERNAL_ERROR)
EQUAL, REFUSED = "equal", "refused"


@dataclass
class Result:
    file: str
    line: int
    key: str  # identifies the statement within its file, also in other minor versions
    sql: str
    is_valid: bool  # whether the reference has executed it, and it is no EXPLAIN
    is_scored: bool  # whether it is valid, and Pyralog has the tags and rows of the reference
    verdict: str  # of the comparison with the twin
    expected: Answer
    actual: Answer
    seconds: float

    def is_different(self):
        return self.verdict not in (EQUAL, REFUSED)

    def describe(self):
        lines = [f"{self.file}:{self.line} {self.key} {self.verdict}", f"  {self.sql[:1500]}"]
        for name, own, other in (("PostgreSQL", self.expected, self.actual), ("Pyralog", self.actual, self.expected)):
            if own.state:
                text = f"{own.state} {own.message}"
            elif self.verdict == "columns":
                text = str(own.columns)
            elif self.verdict == "order":
                text = str([row for row, other_row in zip(own.rows, other.rows) if row != other_row][:6])
            else:
                text = f"{own.tags} {list(Counter(own.rows) - Counter(other.rows))[:4]}"
            lines.append(f"  {name:>10}: {text[:900]}")
        return "\n".join(lines)


def judge(expected, actual, is_ordered, is_explain=False):
    # PostgreSQL reports a few ordinary errors as internal ones.
    if actual.state in FAILURES and (actual.state, actual.message) != (INTERNAL_ERROR, expected.message):
        return actual.state
    if actual.state != expected.state:
        if actual.state in (UNSUPPORTED, *MISSING):
            return REFUSED
        return "accepted" if not actual.state else "error" if expected.state else "rejected"
    if actual.state or is_explain:
        return EQUAL
    if expected.tags != actual.tags or Counter(expected.rows) != Counter(actual.rows):
        return "rows"
    if is_ordered and expected.rows != actual.rows:
        return "order"
    columns = [[(name, min(type_id, FIRST_USER_ID)) for name, type_id in side.columns] for side in (expected, actual)]
    return EQUAL if columns[0] == columns[1] else "columns"


def replay(inputs):
    rest = iter(inputs)
    return lambda: next(rest, "")


class Lockstep:
    def __init__(self, suite, subject, reference, twin, timeout):
        self.suite = suite
        self.clients = [Client(server.port, timeout, TimeZone="America/Los_Angeles") for server in (subject, reference, twin)]
        self.subject, self.reference, self.twin = self.clients
        self.files = {}  # output of COPY TO, by path

    def run_file(self, name):
        """Yields the result of each statement."""
        script, seen = Script(self.suite / "sql" / f"{name}.sql", self.suite), Counter()
        self.reconnect()
        # \gset gives each server its own values, such as ids; those of the reference stand in after a refusal.
        variables = [{}, {}]
        for line, tokens, is_ordered, prefix in script:
            if tokens is None:
                self.reconnect()
                continue
            sql, data, target = self.redirect_copy(script.text_of(tokens, {}))
            if LIBRARY in sql:
                continue
            reference, inputs = self.run_reference(script, sql, data)
            start = time.monotonic()
            texts = [self.redirect_copy(script.text_of(tokens, own))[0] if own else sql for own in variables]
            expected, actual = self.run_both(*texts, inputs, is_valid=not reference.state)
            if actual.state and name == "test_setup":
                text = re.sub(r"(\w\s+)name\b", r"\1text", sql)
                expected, actual = self.run_both(text, text, inputs, is_valid=True)
            if target:
                self.files[target] = "".join(row[0] for row in reference.rows)
            if prefix is not None:
                answers = [reference] * 2 if actual.state else [actual, expected]
                for own, answer in zip([script.variables, *variables], [reference, *answers]):
                    for row in answer.rows[:1]:
                        own |= {prefix + column: value for (column, _), value in zip(answer.columns, row)}
            source = "".join(tokens)
            seen[source] += 1
            is_explain = sql.lower().startswith("explain")
            is_valid = not reference.state and not is_explain
            yield Result(
                file=name,
                line=line,
                key=hashlib.sha256(ascii((source, seen[source])).encode()).hexdigest()[:8],
                sql=sql,
                is_valid=is_valid,
                is_scored=is_valid and judge(reference, actual, is_ordered) in (EQUAL, "columns"),
                verdict=judge(expected, actual, is_ordered, is_explain),
                expected=expected,
                actual=actual,
                seconds=time.monotonic() - start,
            )

    def reconnect(self):
        for client in self.clients:
            client.connect()

    def redirect_copy(self, sql):
        """Returns a statement without a file, the content of its input file, and the path of its output."""
        data, target = None, None
        if copy := COPY_FILE.match(sql):
            path, is_input = Path(copy[3]), copy[2].lower() == "from"
            sql = copy[1] + ("FROM STDIN" if is_input else "TO STDOUT") + sql[copy.end() :]
            is_of_suite = path.is_relative_to(self.suite) and path.is_file()
            data = decode(path.read_bytes()) if is_of_suite else self.files.get(path, "")
            target = None if is_input else path
        return sql, data, target

    def run_reference(self, script, sql, data):
        """Returns the answer of the reference, and the input of each COPY that it has begun."""
        inputs = []

        def take_input():
            inputs.append(script.take_copy_data() if data is None else data)
            return inputs[-1]

        return self.reference.run(sql, take_input), inputs

    def run_both(self, sql, twin_sql, inputs, is_valid):
        """Returns the answers of the twin and of Pyralog, and leaves both in the same state."""
        pair = (self.subject, self.twin)
        is_control = bool(CONTROL.search(sql)) and "$" not in sql
        has_savepoint = is_valid and not is_control and self.subject.status == b"T"
        for client in pair * has_savepoint:
            client.run("SAVEPOINT lockstep")
        actual = self.subject.run(sql, replay(inputs))
        if actual.state in (UNSUPPORTED, LOST, HANG, TIMEOUT):
            expected = Answer("skipped")
        elif actual.state and not is_control and self.twin.status == b"I":
            expected = self.probe_twin(twin_sql, inputs)
        else:
            expected = self.twin.run(twin_sql, replay(inputs))
        for client, answer in zip(pair * has_savepoint, (actual, expected)):
            client.run(("ROLLBACK TO lockstep;" if actual.state or answer.state else "") + "RELEASE lockstep")
        if (self.subject.status, self.twin.status) == (b"E", b"T"):
            self.twin.run("SELECT 1/0")
        if self.subject.status != self.twin.status or self.reference.status == b"I" != self.subject.status:
            for client in pair:
                client.run("ROLLBACK")
        return expected, actual

    def probe_twin(self, sql, inputs):
        """Returns the answer of the twin to a statement outside of a transaction, without its effects."""
        # A transaction block changes the answer to these.
        if re.match(r"(declare|lock|vacuum|discard)\b|[^;']*\bconcurrently\b|reindex.*(schema|database|system)", sql, re.I):
            return self.twin.run(sql, replay(inputs))
        self.twin.run("BEGIN")
        answer = self.twin.run(sql, replay(inputs))
        if not answer.state and (deferred := self.twin.run("SET CONSTRAINTS ALL IMMEDIATE")).state:
            answer = deferred
        self.twin.run("ROLLBACK")
        return answer
