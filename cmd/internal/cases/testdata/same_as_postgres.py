"""Compares a Delta table in S3 with a table of Postgres.

The arguments are the address of the table and a unique column. With a third argument, the table may have further
columns that are always null, as those that were dropped or renamed. The first line of the input has the type that each
column must have in DuckDB, and each other line is a row as to_json writes it.
"""

import datetime
import decimal
import importlib
import json
import os
import pathlib
import sys

import duckdb


def connect():
    c = duckdb.connect(config={"allow_unsigned_extensions": "true", "autoinstall_known_extensions": "false"})
    for name in ("httpfs", "delta"):
        folder = pathlib.Path(importlib.import_module("duckdb_extension_" + name).__file__).parent
        c.execute(f"load '{next(folder.rglob('*.duckdb_extension'))}'")
    env = os.environ
    c.execute(
        f"""create secret (type s3, key_id '{env["AWS_ACCESS_KEY_ID"]}', secret '{env["AWS_SECRET_ACCESS_KEY"]}', region '{env["AWS_REGION"]}',
        endpoint '{env["AWS_ENDPOINT_URL"].removeprefix("http://")}', url_style 'path', use_ssl false)"""
    )
    return c


def is_same(got, want):
    """Compares a value of DuckDB with the JSON of one of Postgres."""
    match got:
        case _ if got is None or want is None:
            return got is want
        case list():
            return len(got) == len(want) and all(map(is_same, got, want))
        case datetime.datetime():
            return got == datetime.datetime.fromisoformat(want)
        case datetime.date():
            return got.isoformat() == want
        case bytes():
            return "\\x" + got.hex() == want
        case float():
            return repr(got) == repr(float(want))
        case str() if isinstance(want, dict):
            return json.loads(got, parse_float=decimal.Decimal) == want
    return got == want


def differences(types, rows, address, unique, *allows_empty):
    table = connect().sql(f"select * from delta_scan('{address}')")
    found = {name: str(kind) for name, kind in zip(table.columns, table.types, strict=True) if name[0] != "_"}
    if allows_empty:
        types = found | types
        rows = [dict.fromkeys(found) | row for row in rows]
    for name in found | types:
        kind = found.get(name, "")
        if types.get(name) not in (kind, kind.partition("(")[0]):
            yield f"column {name} is {kind!r}, want {types.get(name)}"
    got = table.order(unique).to_arrow_table().to_pylist()
    if [row[unique] for row in got] != [row[unique] for row in rows]:
        yield f"{len(got)} rows, want {len(rows)}; ids of only one side: { {row[unique] for row in got} ^ {row[unique] for row in rows} }"
        return
    for mine, theirs in zip(got, rows, strict=True):
        for name, want in (theirs | {"_rest": None}).items():
            if not is_same(mine.get(name), want):
                yield f"row {mine[unique]}: {name} is {mine.get(name)!r:.100}, want {want!r:.100}"


types, *rows = (json.loads(line, parse_float=decimal.Decimal) for line in sys.stdin)
sys.exit("\n".join(list(differences(types, rows, *sys.argv[1:]))[:20]) or None)
