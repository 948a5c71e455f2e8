"""Writes the typed inputs of this folder, and records the keys and values that a release stores for them.

Usage: record.py FOLDER, where FOLDER has the programs compact and reader of that release. It needs pyarrow.
"""

import base64
import datetime
import json
import pathlib
import subprocess
import sys
import tempfile
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq

HERE = pathlib.Path(__file__).parent
ROWS = 10

TEXTS = ["", "plain", 'a "quote", a \\ and a /', "two\nlines\tand\x00\x1f\x7f", "\u00e4\u20ac\U0001f600\u2028", "<&>", "007", " 1 ", "null"]
DOUBLES = [0.0, -0.0, 3.0, 19.99, 0.1 + 0.2, 1e21, 1e-7, float("nan"), float("-inf")]
INSTANTS = [0, 1, -1, 1000, 1_500_000, 86_400_000, 1_767_323_045, -2_000_000_000, 999_999_999]

CSV = '''id,whole,number,flag,day,time,text
1,0,1.50,true,2026-01-02,2026-01-02 03:04:05,plain
2,-0,-0.0,TRUE,2026-1-2,2026-01-02T03:04:05.600Z,"a ""quote"", and a comma"
3,007,1e3,f,02.01.2026,2026-01-02 03:04:05+01,"two
lines"
4,+5,.5,,2026-02-30,2026-01-02 24:00:00,""
5,9223372036854775808,19.989999999999998,0,,, spaces\x20
6,,NaN,yes,0001-01-01,1969-12-31 23:59:59.999999999,back\\slash\t\u00e4\U0001f600
'''


def table() -> pa.Table:
    """Returns a column of each common type, with its extreme values and at least one null."""
    columns = {"id": pa.array(range(ROWS))}

    def add(name: str, kind: pa.DataType, values: list) -> None:
        columns[name] = pa.array(values + [None] * (ROWS - len(values)), kind)

    add("flag", pa.bool_(), [True, False])
    for bits in (8, 16, 32, 64):
        add(f"int{bits}", pa.type_for_alias(f"int{bits}"), [0, -1, -(2 ** (bits - 1)), 2 ** (bits - 1) - 1])
        add(f"uint{bits}", pa.type_for_alias(f"uint{bits}"), [0, 1, 2**bits - 1])
    add("float", pa.float32(), DOUBLES)
    add("double", pa.float64(), DOUBLES)
    add("price", pa.decimal128(9, 2), [Decimal(text) for text in ("0.00", "1.50", "-0.01", "100.00", "9999999.99")])
    add("wide", pa.decimal128(38, 10), [Decimal(text) for text in ("0", "-1.5", "9" * 28 + "." + "9" * 10)])
    add("count", pa.decimal128(18, 0), [Decimal(0), Decimal(-10), Decimal("9" * 18)])
    add("text", pa.string(), TEXTS)
    add("large text", pa.large_string(), TEXTS)
    columns["label"] = pa.array(["a", "b", None, "a", ""] * 2).dictionary_encode()
    add("bytes", pa.binary(), [b"", b"text", b"\xff\x00"])
    add("fixed", pa.binary(2), [b"ab", b"\xff\xfe"])
    add("day", pa.date32(), [datetime.date(1970, 1, 1), datetime.date(1, 1, 1), datetime.date(2024, 2, 29), datetime.date(9999, 12, 31)])
    add("time_ms", pa.time32("ms"), [0, 1, 3_600_500, 86_399_999])
    add("time_ns", pa.time64("ns"), [0, 1, 1000, 86_399_999_999_999])
    for unit in ("ms", "us", "ns"):
        add(f"local_{unit}", pa.timestamp(unit), INSTANTS)
        add(f"utc_{unit}", pa.timestamp(unit, "UTC"), INSTANTS)
    add("list", pa.list_(pa.float64()), [[], [1.0, None, 2.5]])
    pair = pa.struct([("n", pa.int32()), ("tags", pa.list_(pa.string()))])
    add("struct", pair, [{"n": 1, "tags": ["a"]}, {"n": None, "tags": None}])
    add("map", pa.map_(pa.string(), pa.int64()), [[], [("b", 1), ("a", None)]])
    return pa.table(columns)


def stored(programs: pathlib.Path, path: pathlib.Path) -> bytes:
    """Returns one line for each message of an import: its key, a tab and its value."""
    with tempfile.TemporaryDirectory() as store:
        subprocess.run([programs / "compact", "ingest", "t", path, "--create", "--key", "id", "--store", store], check=True, capture_output=True)
        read = subprocess.run([programs / "reader", "read", "t", "--store", store], check=True, capture_output=True)

    def field(message: dict, name: str) -> bytes:
        return message[name].encode() if name in message else base64.b64decode(message[name + "_base64"])

    return b"".join(field(m, "key") + b"\t" + field(m, "value") + b"\n" for m in map(json.loads, read.stdout.splitlines()))


def main() -> None:
    rows = table()
    pq.write_table(rows, HERE / "dictionary.parquet", write_statistics=False, store_schema=False)
    pq.write_table(rows, HERE / "plain.parquet", write_statistics=False, use_dictionary=False, data_page_version="2.0", row_group_size=6)
    with pa.ipc.new_file(HERE / "batches.arrow", rows.schema) as file:
        file.write_table(rows, max_chunksize=6)
    (HERE / "cells.csv").write_bytes(CSV.encode())
    programs = pathlib.Path(sys.argv[1])
    (golden,) = {stored(programs, HERE / name) for name in ("dictionary.parquet", "plain.parquet", "batches.arrow")}
    (HERE / "rows.golden").write_bytes(golden)
    (HERE / "cells.golden").write_bytes(stored(programs, HERE / "cells.csv"))


if __name__ == "__main__":
    main()
