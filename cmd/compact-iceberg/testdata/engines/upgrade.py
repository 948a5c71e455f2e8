"""Lets release 0.4.0 and today's programs take turns with the same tables: upgrade.py FOLDER_OF_THE_RELEASE"""

import datetime
import glob
import json
import subprocess
import sys
from collections.abc import Iterable

import pyarrow as pa
import pyarrow.parquet as pq
from common import STORE, duck, folder, run
from pyiceberg.table import StaticTable

OLD, NEW = sys.argv[1] + "/", ""
ICEBERG = folder("iceberg", "t")
WALL = datetime.datetime(2026, 3, 1, 2)
state: dict[int, int] = {}


def write(step: int, keys: Iterable[int]) -> None:
    rows = [{"id": key, "_deleted": step, "wall": WALL} for key in keys]
    pq.write_table(pa.Table.from_pylist(rows), f"in-{step:02}.parquet")
    state.update({row["id"]: step for row in rows})


def check(column: str, what: str) -> None:
    got = duck.sql(f"select id, {column} from iceberg_scan('{ICEBERG}') order by id").fetchall()
    assert got == sorted(state.items()), f"{what}: {len(got)} rows, want {len(state)}"


def live(ending: str) -> list[str]:
    table = StaticTable.from_metadata(ICEBERG)
    entries = [entry for manifest in table.current_snapshot().manifests(table.io) for entry in manifest.fetch_manifest_entry(table.io)]
    return sorted(entry.data_file.file_path for entry in entries if entry.data_file.file_path.endswith(ending))


def type_of_wall(form: str) -> str:
    return str(duck.sql(f"select wall from {form}_scan('{folder(form, 't')}')").types[0])


with open("sync.yaml", "w") as file:
    json.dump({"sources": [{"from": "in-*.parquet", "topic": "t", "key": "id", "set": {"segment_bytes": "1MiB"}}]}, file)
for step, keys in enumerate([range(20_000), [*range(0, 8000, 5), 19_999]]):
    write(step, keys)
    run(OLD + "compact-iceberg", "sync", "sync.yaml")
run(OLD + "compact", "publish", "t")
run(OLD + "compact-iceberg", "sync", "sync.yaml")
files, vectors = live(".parquet"), live(".puffin")
assert len(set(vectors)) < len(vectors), "the release has written no shared Puffin file"

# The topic has nothing new. Its table is repaired without new data files, and keeps its types.
run(NEW + "compact-iceberg", "sync", "sync.yaml")
run(NEW + "compact", "publish", "t")
check("_deleted_", "after the repair")
assert live(".parquet") == files and len(set(live(".puffin"))) == len(vectors)
assert type_of_wall("iceberg") == type_of_wall("delta") == "TIMESTAMP WITH TIME ZONE"
versions = glob.glob(ICEBERG + "/metadata/*.json")
run(NEW + "compact-iceberg", "publish", "t")
assert glob.glob(ICEBERG + "/metadata/*.json") == versions, "the table is repaired twice"

# The release gives the column its old name again, and must not leave it empty.
write(2, [20_000])
run(OLD + "compact-iceberg", "sync", "sync.yaml")
check("_deleted", "after a turn of the release")

# Each release purges what the other has written.
for step, (writer, purger, column) in enumerate([(NEW, OLD, "_deleted"), (OLD, NEW, "_deleted_")], 3):
    write(step, [step, 19_000 + step])
    run(writer + "compact-iceberg", "sync", "sync.yaml")
    run(purger + "compact-iceberg", "publish", "t", "--purge")
    check(column, f"after purge {step}")
    assert sorted(glob.glob(ICEBERG + "/d/*.puffin")) == live(".puffin")

run(NEW + "compact", "publish", "t", "--reset-types")
run(NEW + "compact-iceberg", "sync", "sync.yaml")
check("_deleted_", "after the reset")
assert type_of_wall("iceberg") == type_of_wall("delta") == "TIMESTAMP"
refusal = subprocess.run([OLD + "compact", "publish", "t", "--store", STORE], capture_output=True, text=True, check=False)
assert refusal.returncode == 1 and "zoneless_times" in refusal.stderr, refusal
print("the tables are right")
