"""Runs a Trino server on loopback, in the folder trino of the working directory, and reads tables with it."""

import datetime
import decimal
import json
import os
import pathlib
import socket
import subprocess
import sys
import time
import urllib.request
from typing import Any, Self

JAVA_OPTIONS = ["-Xmx2G", "-XX:TieredStopAtLevel=1", "-XX:+UseG1GC", "-Djdk.attach.allowAttachSelf=true", "-Dfile.encoding=UTF-8"]
START_SECONDS = 600


class Server:
    """A server of the installation of conda-forge in a folder. It runs inside a with statement."""

    def __init__(self, installation: str) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.url = f"http://127.0.0.1:{port}"
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        home, work = pathlib.Path(installation, "opt", "trino-server"), pathlib.Path("trino").absolute()
        (work / "etc" / "catalog").mkdir(parents=True)
        (work / "plugin").mkdir()
        for plugin in "delta-lake", "iceberg":  # each further one slows the start
            (work / "plugin" / plugin).symlink_to(home / "plugin" / plugin)
        settings = {
            "config": {
                "node.environment": "test",
                "node.bind-ip": "127.0.0.1",
                "node.internal-address": "127.0.0.1",
                "http-server.http.port": port,
                "http-server.log.enabled": "false",
                "discovery.uri": self.url,
                "web-ui.enabled": "false",
            },
            "catalog/delta": {
                "connector.name": "delta_lake",
                "hive.metastore": "file",
                "hive.metastore.catalog.dir": (work / "delta").as_uri(),
                "delta.register-table-procedure.enabled": "true",
            },
            "catalog/iceberg": {
                "connector.name": "iceberg",
                "iceberg.catalog.type": "testing_file_metastore",
                "hive.metastore.catalog.dir": (work / "iceberg").as_uri(),
                "iceberg.register-table-procedure.enabled": "true",
            },
        }
        for name, properties in settings.items():
            (work / "etc" / f"{name}.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        self.log = work / "server.log"
        java = [f"{installation}/bin/java", *JAVA_OPTIONS, "-cp", f"{home}/lib/*", "-Dconfig=etc/config.properties", "io.trino.server.TrinoServer"]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(java, cwd=work, stdout=log, stderr=log, env=os.environ | {"AWS_EC2_METADATA_DISABLED": "true"})

    def __enter__(self) -> Self:
        try:
            deadline = time.monotonic() + START_SECONDS
            while "SERVER STARTED" not in self.log.read_text():
                if self.process.poll() is not None or time.monotonic() > deadline:
                    sys.exit("Trino has not started:\n" + self.log.read_text()[-5000:])
                time.sleep(0.5)
            for catalog in "delta", "iceberg":
                self.query(f"create schema {catalog}.lake")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def read(self, form: str, path: str) -> list[dict[str, Any]]:
        """Registers a table, and returns its rows."""
        name = os.path.basename(path)
        location = "file://" + path if form == "delta" else path  # as Iceberg's metadata spells it
        self.query(f"call {form}.system.register_table('lake', '{name}', '{location}')")
        deadline = time.monotonic() + START_SECONDS
        while True:
            try:
                return self.query(f"select * from {form}.lake.{name}")
            except RuntimeError as error:  # the server announces its catalogs to itself a few seconds after its start
                if "No nodes available" not in str(error) or time.monotonic() > deadline:
                    raise
                time.sleep(1)

    def query(self, sql: str) -> list[dict[str, Any]]:
        headers = {"X-Trino-User": "test", "X-Trino-Time-Zone": "America/New_York", "X-Trino-Client-Capabilities": "PARAMETRIC_DATETIME"}
        url, body, rows = self.url + "/v1/statement", sql.encode(), []
        while url:
            with self.opener.open(urllib.request.Request(url, body, headers)) as response:
                page = json.load(response)
            if "error" in page:
                raise RuntimeError(page["error"]["message"])
            for row in page.get("data", []):
                rows.append({column["name"]: decode(column["typeSignature"], cell) for column, cell in zip(page["columns"], row, strict=True)})
            url, body = page.get("nextUri"), None
        return rows


def decode(signature: dict[str, Any], cell: Any) -> Any:
    """Returns the value of a cell of the client protocol."""
    if cell is None:
        return None
    match signature["rawType"]:
        case "decimal":
            return decimal.Decimal(cell)
        case "timestamp" | "timestamp with time zone":
            return datetime.datetime.fromisoformat(cell.replace(" UTC", "Z"))
        case "row":
            fields = [argument["value"] for argument in signature["arguments"]]
            return {field["fieldName"]["name"]: decode(field["typeSignature"], part) for field, part in zip(fields, cell, strict=True)}
    return cell
