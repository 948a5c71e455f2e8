"""Lets Spark compact and alter tables, and checks them after the next update: rewrites.py PYTHON_WITH_SPARK_4..."""

import json
import pathlib
import sys

import deltalake
from common import (
    SPARK_4_PACKAGES,
    duck,
    folder,
    in_polars,
    in_spark,
    name_in_spark,
    publish,
    run,
)
from pyiceberg.table import StaticTable

MODES = "merge-on-read", "copy-on-write"
TABLES = [(form, folder(form, mode)) for form in ("delta", "iceberg") for mode in MODES]
state = {}


def update(step, more):
    rows = {key: step for key in range(90 * step, 90 * step + 100)}
    pathlib.Path("in.json").write_text("".join(json.dumps({"id": key, "step": step} | more) + "\n" for key in rows))
    for mode in MODES:
        run("compact", "ingest", mode, "in.json", "--key", "id")
    publish(*MODES)
    state.update(rows)


def statements(form, path):
    table = name_in_spark(form, path)
    yield f"alter table {table} alter column step comment 'theirs'"
    if form == "delta":
        yield f"optimize {table}"
    else:
        yield f"alter table {table} create tag before"
        yield f"alter table {table} write ordered by step"
        yield f"call lake.system.rewrite_data_files(table => '{table}', options => map('rewrite-all', 'true'))"
        yield f"call lake.system.rewrite_manifests('{table}')"


def check(form, path):
    want = sorted(state.items())
    assert duck.sql(f"select id, step from {form}_scan('{path}') order by id").fetchall() == want, path
    assert in_polars(form, path).select("id", "step").sort("id").collect().rows() == want, path
    if form == "delta":
        table = deltalake.DeltaTable(path)
        assert "theirs" in table.schema().to_json() and "OPTIMIZE" in [commit["operation"] for commit in table.history()], path
    else:
        table = StaticTable.from_metadata(path)
        assert table.schema().find_field("step").doc == "theirs" and table.sort_order().fields, path
        assert "replace" in [s.summary.operation.value for s in table.snapshots()], path
        assert table.scan().use_ref("before").to_arrow().num_rows == 280, path


for topic in MODES:
    run("compact", "create", topic, "--set", "table_mode=" + topic)
for n in range(3):
    update(n, {})
in_spark(sys.argv[1:], SPARK_4_PACKAGES, [statement for each in TABLES for statement in statements(*each)])
for n, fields in (3, {}), (4, {"note": "a new column"}), (5, {"step": 5.0}):  # the last one changes a type
    update(n, fields)
    for each in TABLES:
        check(*each)
print(len(TABLES), "tables are right")
