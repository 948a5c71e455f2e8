"""Computes with the columns of a segment that has layout=columns: read_columns.py TOOL FILE."""

import sys

tool, name = sys.argv[1:]

if tool == "pyarrow":
    import pyarrow.compute as pc
    import pyarrow.ipc

    table = pyarrow.ipc.open_file(name).read_all()
    table.validate(full=True)
    paid = table.filter(pc.equal(table["value.status"], "paid"))
    print(pc.sum(paid["value.amount"]), pc.sum(table["value.seq"]), table["value.id"][-1], table["value.late"].null_count)
else:
    import polars as pl

    frame = pl.read_ipc(name)
    chosen = frame.filter(pl.col("value.status") == "paid")
    print(chosen["value.amount"].sum(), frame["value.seq"].sum(), frame["value.id"][-1], frame["value.late"].null_count())
