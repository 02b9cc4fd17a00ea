"""Uses the port of a test server by psycopg, whose version 3 needs much of the protocol."""

import datetime
import decimal
import sys

import psycopg
from psycopg import errors
from psycopg.types.json import Jsonb

with psycopg.connect(f"host=127.0.0.1 port={sys.argv[1]} user=alice") as connection:
    assert connection.info.server_version == 150000
    values = [
        (1, "int4"),
        (2**40, "int8"),
        (decimal.Decimal("-1.50"), "numeric"),
        (1.5, "float8"),
        ("ä", "text"),
        (b"\0\xff", "bytea"),
        (datetime.date(2026, 12, 23), "date"),
        (datetime.datetime(2026, 12, 23, 1, 2, 3, 4), "timestamp"),
        (datetime.timedelta(days=1, seconds=2), "interval"),
        ([1, None, 3], "int4[]"),
        (None, "uuid"),
    ]
    for binary in (False, True):
        cursor = connection.cursor(binary=binary)
        for value, name in values:
            found = cursor.execute(f"SELECT %s::{name}", [value]).fetchone()[0]
            assert found == value, (found, value, binary)
        found = cursor.execute("SELECT %s::jsonb", [Jsonb({"a": [1]})]).fetchone()[0]
        assert found == {"a": [1]}

    try:
        with connection.transaction():
            connection.execute("INSERT INTO log VALUES ('a', 1)")
            connection.execute("FAIL")
        raise AssertionError("expected an error")
    except errors.UniqueViolation as error:
        assert error.diag.constraint_name == "log_key"
        assert error.diag.message_detail == "Key (message)=(a) already exists."
    assert connection.execute("TABLE log").fetchall() == []

    with connection.cursor().copy("COPY log FROM STDIN") as copy:
        copy.write_row(["a\tb\n", 1])
        copy.write_row([None, 2])
    with connection.cursor().copy("COPY log TO STDOUT") as copy:
        copy.set_types(["text", "int4"])
        assert list(copy.rows()) == [("a\tb\n", 1), (None, 2)]

    with connection.pipeline():
        cursors = [connection.execute("SELECT %s::int4", [n]) for n in range(100)]
        assert [cursor.fetchone()[0] for cursor in cursors] == list(range(100))

    with connection.cursor(name="c") as cursor:
        cursor.execute("SERIES 5")
        assert cursor.fetchmany(2) == [(1,), (2,)]
        assert cursor.fetchmany(2) == [(3,), (4,)]

print("ok")
