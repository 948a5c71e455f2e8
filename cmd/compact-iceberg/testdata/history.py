"""Runs the SQL of docs/history.md on the tables of history_test.go."""
import importlib
import pathlib
import re
import sys

import duckdb

page, store, order = sys.argv[1:]
view, window, at_some_time = re.findall(r"```sql\n(.*?)```", page, re.DOTALL)
if order == "event_time":
    view = re.sub(r"  window changes as .*\n", window, view)


def expect(sql, want):
    got = db.execute(sql).fetchall()
    assert sorted(got) == sorted(want), f"{scan}: {sql}: got {got}, want {want}"


for scan, folder in ("delta_scan", "tables"), ("iceberg_scan", "iceberg"):
    db = duckdb.connect(config={"allow_unsigned_extensions": "true", "autoinstall_known_extensions": "false"})
    for name in "httpfs", "delta", "avro", "iceberg":
        package = pathlib.Path(importlib.import_module("duckdb_extension_" + name).__file__).parent
        db.load_extension(str(next(package.rglob("*.duckdb_extension"))))
    db.execute("set timezone = 'UTC'")
    for table in "prices", "prices_history":
        db.execute(f"create view {table} as from {scan}('{store}/{folder}/{table}')")
    db.execute(view)

    expect("select _key, price, note, day(valid_from), day(valid_to) from prices_versions where _key != 'd'", [
        ("a", 10, None, 1, 3), ("a", 11, None, 3, 7), ("a", 12, "sale", 7, None),
        ("b", 20, None, 1, 4), ("b", 21, "back", 9, None), ("c", 30, None, 1, 8),
    ])
    expect("select _key, price from prices_history where _op = 'delete'", [("b", None), ("c", None), ("d", None)])
    expect(at_some_time, [("a", 11), ("c", 30), ("d", 40)])  # the delete of d repeats the time of its row
    current = "select * exclude (_op, valid_from, valid_to) from prices_versions where valid_to is null"
    expect(f"describe {current}", db.execute("describe prices").fetchall())
    expect(f"select columns(*)::text from ({current})", db.execute("select columns(*)::text from prices").fetchall())

    # Columns of the source with the same names do not replace the intervals.
    db.execute(f"create or replace view prices_history as select *, now() as valid_from, now() as valid_to from {scan}('{store}/{folder}/prices_history')")
    db.execute(view.replace("create view", "create or replace view"))
    expect(at_some_time, [("a", 11), ("c", 30), ("d", 40)])
