"""Reads tables with DuckDB. Each line of the input is a request in JSON, and is answered with a line of JSON.

A request with only "sql" gets the rows of that query, as texts. A request that also has "columns" and "rows" gets the
differences between the query and these rows of Postgres. A column is a name and the type that it must have in DuckDB.
A value is the text of Postgres, and that of an array is JSON with the texts of its elements.
"""

import collections
import datetime
import decimal
import importlib
import json
import os
import pathlib
import struct
import sys

import duckdb

# What docs/reference/columns.md promises for values that a type cannot hold. The text of Postgres is then in _rest.
LIMITS = {"infinity": "9999-12-31 23:59:59.999999", "-infinity": "0001-01-01 00:00:00"}
NO_DECIMALS = ("NaN", "Infinity", "-Infinity")

OWN_COLUMNS = ("_key", "_rest", "_event_time", "_publish_time", "_ledger", "_entry", "_batch_index")


def connect():
    c = duckdb.connect(config={"allow_unsigned_extensions": "true", "autoinstall_known_extensions": "false"})
    for name in ("httpfs", "delta", "avro", "iceberg"):
        folder = pathlib.Path(importlib.import_module("duckdb_extension_" + name).__file__).parent
        c.execute(f"load '{next(folder.rglob('*.duckdb_extension'))}'")
    c.execute("set timezone = 'UTC'; set enable_external_file_cache = false")
    env = os.environ
    if "AWS_ENDPOINT_URL" not in env:
        return c
    c.execute(
        f"""create secret (type s3, key_id '{env["AWS_ACCESS_KEY_ID"]}', secret '{env["AWS_SECRET_ACCESS_KEY"]}', region '{env["AWS_REGION"]}',
        endpoint '{env["AWS_ENDPOINT_URL"].removeprefix("http://")}', url_style 'path', use_ssl false)"""
    )
    return c


def parse(text, kind):
    """Returns the value that DuckDB must have for one of Postgres."""
    if text is None:
        return None
    if kind.endswith("[]"):
        return [parse(element, kind[:-2]) for element in (json.loads(text) if isinstance(text, str) else text)]
    match kind.partition("(")[0]:
        case "BIGINT":
            return int(text)
        case "BOOLEAN":
            return text[0] == "t"
        case "FLOAT":
            return struct.unpack("f", struct.pack("f", float(text)))[0]
        case "DOUBLE":
            return float(text)
        case "DECIMAL":
            return None if text in NO_DECIMALS else decimal.Decimal(text)
        case "BLOB":
            return bytes.fromhex(text[2:])
        case "DATE":
            return datetime.datetime.fromisoformat(LIMITS.get(text, text)).date()
        case "TIMESTAMP":
            return datetime.datetime.fromisoformat(LIMITS.get(text, text))
        case "TIMESTAMP WITH TIME ZONE":
            return datetime.datetime.fromisoformat(LIMITS.get(text, text)).replace(tzinfo=datetime.UTC)
    return text


def is_in_rest(text, kind):
    if kind.startswith("DECIMAL"):
        return text in NO_DECIMALS
    return kind in ("DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE") and text in LIMITS


def comparable(value):
    """Returns a value that has a hash, and is equal to itself also if it is NaN."""
    match value:
        case list():
            return tuple(map(comparable, value))
        case float():
            return repr(value)
    return value


def wanted_row(columns, texts):
    cells = [(name, kind, text) for (name, kind), text in zip(columns, texts, strict=True)]
    rest = sorted((name, text) for name, kind, text in cells if is_in_rest(text, kind))
    return comparable([*(parse(text, kind) for _, kind, text in cells), rest])


def found_row(columns, row):
    rest = sorted((name, str(value)) for name, value in json.loads(row["_rest"] or "{}").items())
    return comparable([*(row[name] for name, _ in columns), rest])


def differences(table, columns, rows):
    found = [(name, str(kind)) for name, kind in zip(table.columns, table.types, strict=True) if name not in OWN_COLUMNS]
    is_same = len(found) == len(columns) and all(
        name == want[0] and want[1] in (kind, kind.partition("(")[0]) for (name, kind), want in zip(found, columns, strict=True)
    )
    if not is_same:
        yield f"the columns are {found}, want {columns}"
        return
    got = collections.Counter(found_row(columns, row) for row in table.to_arrow_table().to_pylist())
    want = collections.Counter(wanted_row(columns, row) for row in rows)
    for side, only in (("DuckDB", got - want), ("Postgres", want - got)):
        for row in sorted(only, key=repr)[:3]:
            yield f"one of {only.total()} rows that only {side} has: " + ", ".join(f"{value!r:.60}" for value in row)


def answer(c, sql, columns=None, rows=None):
    if columns:
        return list(differences(c.sql(sql), columns, rows or []))
    return ["|".join(map(str, row)) for row in c.sql(sql).fetchall()]


connection = connect()
for line in sys.stdin:
    print(json.dumps(answer(connection, **json.loads(line))), flush=True)
