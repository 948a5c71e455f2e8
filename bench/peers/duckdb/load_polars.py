"""Keeps a log and a table of the latest rows with Polars: load_polars.py FILE FOLDER

Prints the wall and CPU time in nanoseconds. The start of Python and of Polars is not counted.
"""

import json
import sys
import time
from pathlib import Path

import polars as pl


def scan(file: Path) -> pl.LazyFrame:
    if file.suffix == ".csv":
        return pl.scan_csv(file)
    if file.suffix == ".parquet":
        return pl.scan_parquet(file)
    return pl.scan_ndjson(file)


def main(file: Path, folder: Path) -> None:
    wall, cpu = time.perf_counter_ns(), time.process_time_ns()
    scan(file).sink_parquet(folder / "log.parquet", compression="zstd")
    log = pl.scan_parquet(folder / "log.parquet")
    latest = log.group_by("id").agg(pl.col("seq").max()).select("seq")
    log.join(latest, on="seq", how="semi").sink_parquet(folder / "table.parquet", compression="zstd")
    wall, cpu = time.perf_counter_ns() - wall, time.process_time_ns() - cpu
    print(json.dumps({"wall": wall, "cpu": cpu}))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
