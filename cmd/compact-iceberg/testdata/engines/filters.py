"""Prints the random filters that give other rows on a table than on the same rows without statistics.

Then it prints how many files a query for one id needs, in each format.
"""

import datetime as dt
import operator
import random
from decimal import Decimal

import deltalake
import polars as pl
import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.parquet as pq
from common import duck, folder, in_polars, publish, run
from pyiceberg.table import StaticTable

at = dt.datetime(2026, 3, 4, tzinfo=dt.UTC)
VALUES = {
    "n": [-(2**63), -1, 0, 2**53, 2**53 + 1],
    "x": [-1.5, 0.0, 0.1 + 0.2, 1e300, float("inf"), float("nan")],
    "text": ["", "a", "a" * 40, "a" * 40 + "b", "é" * 33, "\U0010ffff" * 40],
    "price": [Decimal(d) for d in ("-1.29", "0.00", "0.10", "1.28", "12345678901234567.89")],
    "day": [dt.date(1969, 12, 31), at.date(), dt.date(9999, 12, 31)],
    "seen": [at + dt.timedelta(microseconds=n) for n in (-1, 0, 1, 999, 1000)],
    "wall": [at.replace(tzinfo=None) + dt.timedelta(microseconds=n) for n in (-1, 0, 1, 999, 1000)],
    "flag": [True, False],
}
OPERATORS = {"=": operator.eq, "<>": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
dice = random.Random(1)
rows = pa.table({"id": range(87)} | {
    name: pa.array([dice.choice([*values, None]) for _ in range(87)], pa.array(values).type) for name, values in VALUES.items()
})
pq.write_table(rows.append_column("padding", pa.array(["x" * 4096 if n % 3 == 2 else "" for n in range(87)])), "in.parquet")
for topic, mode in ("vectors", "merge-on-read"), ("plain", "copy-on-write"):
    run("compact", "create", topic, "--set", "segment_bytes=4KiB", "--set", "table_mode=" + mode)
    run("compact", "ingest", topic, "in.parquet", "--key", "id")
publish("vectors", "plain")
with open("deletes.ndjson", "w") as deletes:
    deletes.writelines(f'{{"key":"{n}","value":null}}\n' for n in range(0, 87, 9))
run("compact", "ingest", "vectors", "deletes.ndjson")
publish("vectors")

left = rows.filter(pa.array([n % 9 > 0 for n in range(87)]))
duck.from_arrow(left).create("alive")
dataset = deltalake.DeltaTable(folder("delta", "plain")).to_pyarrow_dataset()
for name in list(VALUES) * 6:
    value, (sign, compare) = dice.choice(VALUES[name]), dice.choice(list(OPERATORS.items()))
    query = f"select id from {{}} where {name} {sign} ?"
    results = {}
    # pyarrow takes x < NaN for true in any file that has bounds, and its table has no times without a zone.
    if str(value) != "nan" and name != "wall":
        results["pyarrow"] = [t.filter(compare(ds.field(name), value)).to_table()["id"].to_pylist() for t in (dataset, ds.dataset(rows))]
    for form in "delta", "iceberg":
        path = folder(form, "vectors")
        results["DuckDB " + form] = [duck.execute(query.format(t), [value]).fetchall() for t in (f"{form}_scan('{path}')", "alive")]
        frames = in_polars(form, path), pl.from_arrow(left).lazy()
        results["Polars " + form] = [t.filter(compare(pl.col(name), value)).select("id").collect().rows() for t in frames]
    for engine, (got, want) in results.items():
        if sorted(got) != sorted(want):
            print(f"{engine}: {name} {sign} {value!r}: {len(got)} rows, want {len(want)}")

table = StaticTable.from_metadata(folder("iceberg", "plain"))
print("Delta:", len(list(dataset.get_fragments(ds.field("id") == 40))), "of", len(dataset.files))
print("Iceberg:", len(list(table.scan("id = 40").plan_files())), "of", len(list(table.scan().plan_files())))
