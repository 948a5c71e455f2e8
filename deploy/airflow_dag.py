"""Three DAGs: one syncs the sources of ledgerfold.yaml, and two share the work on a large topic among workers.

Copy both files to your folder of DAGs, and set LEDGERFOLD_STORE where the workers run. They need the
program compact. To try them: airflow dags test ledgerfold_sync, or backfill_orders, or compact_orders
"""
import json
import shlex
import subprocess
from pathlib import Path

from airflow.providers.standard.operators.bash import BashOperator
from airflow.sdk import DAG, task

TOPIC, TASKS = "orders", 4
FILE, SHARDS = shlex.quote(str(Path(__file__).with_name("ledgerfold.yaml"))), 2

with DAG("ledgerfold_sync", schedule="*/5 * * * *", max_active_runs=1):
    shards = [f"compact sync {FILE} --shard {i}/{SHARDS} --max-duration 15m" for i in range(SHARDS)]
    BashOperator.partial(task_id="sync").expand(bash_command=shards)


@task.short_circuit  # without a plan there is nothing to do, and all other tasks are skipped
def plan(flags: str = "--save") -> str | None:
    command = ["compact", "plan", TOPIC, *shlex.split(flags), "--tasks", str(TASKS), "-o", "json"]
    return json.loads(subprocess.check_output(command)).get("plan")


# Exit codes 3 and 5: another run has compacted the topic.
with DAG("compact_" + TOPIC, schedule=None, max_active_runs=1, default_args={"retries": 5, "skip_on_exit_code": [3, 5]}):
    saved = plan()
    do = [f"compact task {saved} {i}" for i in range(3 * TASKS)]
    hash_keys = BashOperator.partial(task_id="hash").expand(bash_command=do[2 * TASKS :])
    resolve = BashOperator.partial(task_id="resolve").expand(bash_command=do[:TASKS])
    write = BashOperator.partial(task_id="write").expand(bash_command=do[TASKS : 2 * TASKS])
    commit = BashOperator(task_id="commit", bash_command=f"compact commit {saved}")
    saved >> hash_keys >> resolve >> write >> commit

# Each round waits for the one before. If the plan has become void (exit code 5), trigger the DAG again.
with DAG("backfill_" + TOPIC, schedule=None, max_active_runs=1, default_args={"retries": 5}):
    saved = before = plan(f"--backfill --sync {FILE}")
    for number, name in enumerate(["import", "hash", "resolve", "write"]):
        do = [f"compact task {saved} {number * TASKS + i} --sync {FILE}" for i in range(TASKS)]
        before = before >> BashOperator.partial(task_id=name).expand(bash_command=do)
    before >> BashOperator(task_id="commit", bash_command=f"compact commit {saved} --sync {FILE}")
