"""Runs one cycle of another tool from the Postgres table orders to a Delta table: load.py METHOD ADDRESS FOLDER

The table is FOLDER/tables/orders. Each method imports only its own libraries, since their start is a part of its cost.
"""

import os
import sys
from importlib.resources import files
from pathlib import Path
from typing import Any


def attach(address: str, *extensions: str) -> Any:
    """Return a connection of DuckDB in which the database is called db."""
    import duckdb

    database = duckdb.connect(config={"autoinstall_known_extensions": False})
    for extension in ["postgres_scanner", *extensions]:
        package = Path(str(files(f"duckdb_extension_{extension}")))
        database.load_extension(str(next(package.rglob("*.duckdb_extension"))))
    database.execute(f"attach '{address}' as db (type postgres, read_only)")
    return database


def reload(address: str, table: Path) -> None:
    """Replace the table with all rows."""
    import deltalake

    batches = attach(address).sql("select * from db.orders").to_arrow_reader(100_000)
    deltalake.write_deltalake(table, batches, mode="overwrite", schema_mode="overwrite")


def merge(address: str, table: Path) -> None:
    """Merge the rows after the latest updated_at, and delete the keys that the database lacks."""
    import deltalake

    if not table.exists():
        reload(address, table)
        return
    database = attach(address, "delta")
    stored = f"delta_scan('{table}')"
    latest = database.sql(f"select coalesce(max(updated_at), 'epoch')::text from {stored}").fetchall()[0][0]
    changes = database.sql(
        f"select *, false as is_deleted from db.orders where updated_at > '{latest}' union all by name "
        f"select id, true as is_deleted from {stored} anti join db.orders using (id)"
    ).to_arrow_table()
    if changes.num_rows == 0:
        return
    (
        deltalake.DeltaTable(table)
        .merge(changes, "old.id = new.id", source_alias="new", target_alias="old")
        .when_matched_delete("new.is_deleted")
        .when_matched_update_all(except_cols=["is_deleted"])
        .when_not_matched_insert_all(except_cols=["is_deleted"])
        .execute()
    )


def cursor(address: str, table: Path) -> None:
    """Let dlt upsert the rows after the latest updated_at."""
    folder = table.parents[1]
    os.environ.update(RUNTIME__DLTHUB_TELEMETRY="false", DLT_DATA_DIR=str(folder.with_suffix(".state")))
    import dlt
    from dlt.sources.sql_database import sql_table

    url = address.replace("postgres://", "postgresql+psycopg2://", 1)
    rows = sql_table(url, "orders", backend="connectorx", incremental=dlt.sources.incremental("updated_at"))
    pipeline = dlt.pipeline("orders", destination=dlt.destinations.filesystem(str(folder)), dataset_name="tables")
    pipeline.run(rows, table_format="delta", write_disposition={"disposition": "merge", "strategy": "upsert"})


if __name__ == "__main__":
    method = {"reload": reload, "merge": merge, "cursor": cursor}[sys.argv[1]]
    method(sys.argv[2], Path(sys.argv[3], "tables", "orders"))
