"""Runs SQL in DuckDB: sql.py STATEMENTS [EXTENSION...]

Prints the rows of the last statement, and the wall and CPU time of all of them in nanoseconds.
The start of Python and of DuckDB is not counted.
"""

import json
import sys
import time
from importlib.resources import files
from pathlib import Path

import duckdb


def main(statements: str, *extensions: str) -> None:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        database.execute("set enable_progress_bar = false")
        for extension in extensions:
            package = Path(str(files(f"duckdb_extension_{extension}")))
            database.load_extension(str(next(package.rglob("*.duckdb_extension"))))
        wall, cpu = time.perf_counter_ns(), time.process_time_ns()
        rows = database.execute(statements).fetchall()
        wall, cpu = time.perf_counter_ns() - wall, time.process_time_ns() - cpu
        print(json.dumps({"rows": str(rows), "wall": wall, "cpu": cpu}))


if __name__ == "__main__":
    main(*sys.argv[1:])
