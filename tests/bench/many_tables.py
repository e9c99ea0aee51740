# SPDX-License-Identifier: Apache-2.0
"""How the time and memory of site.yml, check.yml, backups and restore drills grow with the number of tables.

    tests/bench/many_tables.py [--tables 1000 10000 100000] [--databases 50] [--retained 20]

One host runs PostgreSQL, its backups and monitoring. Each database has an owner, a read-only user and an equal share of the tables.
The last size needs about 9 GB of disk space. The lab is removed afterward. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import docker
from labs import ROOT, Checkout, describe_machine, measure_playbook

LAB = "tables"
CONTAINER = f"{LAB}-node1"
DUMPS = "/var/lib/holdfast/backup/logical"
SAMPLE_SECONDS = 0.5
# Each transaction must fit in the lock table.
CREATE_TABLES = """
SET ROLE {owner};
DO $$ BEGIN FOR number IN {first}..{last} LOOP
  EXECUTE format('CREATE TABLE app.t%1$s (id int PRIMARY KEY, total int); INSERT INTO app.t%1$s VALUES (1, %1$s)', number);
  IF number % 100 = 0 THEN COMMIT; END IF;
END LOOP; END $$;
RESET ROLE;
VACUUM (ANALYZE) pg_class, pg_attribute, pg_type, pg_depend, pg_index, pg_constraint;
"""
WAIT_FOR_ARCHIVE = """
CHECKPOINT;
SELECT pg_switch_wal();
DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') LOOP PERFORM pg_sleep(0.2); END LOOP; END $$;
"""
# Runs on the host. The files are hard links, because only their names and sizes are read.
COPY_DUMPS = """
import json, os, sys
os.chdir(sys.argv[1])
owner = os.stat(".")
os.setgid(owner.st_gid)
os.setuid(owner.st_uid)
for label in os.listdir():
    with open(f"{label}/manifest.json") as file:
        manifest = json.load(file)
    for age in range(1, int(sys.argv[2])):
        copy = f"{int(label[:4]) - 4 * age}{label[4:]}"
        os.makedirs(f"{copy}/dump")
        for entry in manifest["files"]:
            os.link(f"{label}/{entry['path']}", f"{copy}/{entry['path']}")
        with open(f"{copy}/manifest.json", "w") as file:
            json.dump({**manifest, "label": copy}, file, indent=1)
"""


def write_inventory(directory: Path, databases: int) -> None:
    """Write the inventory of a lab with one host and no Valkey."""
    variables = {
        "cluster_name": "lab",
        "patroni_memory": 1024,
        "patroni_parameters": {"max_wal_size": "1GB", "max_slot_wal_keep_size": "1GB"},
        "patroni_users": [{"name": "reports"}, *({"name": f"owner{number}"} for number in range(databases))],
        "patroni_databases": [
            {"name": f"db{number}", "owner": f"owner{number}", "access": [{"schema": "app", "read": ["reports"]}]}
            for number in range(databases)
        ],
    }
    groups = {name: {"hosts": {"node1": None}} for name in ("etcd", "postgresql", "balancer", "backup", "monitoring")}
    (directory / "group_vars/all").mkdir(parents=True)
    for name in ("environment", "group_vars/all/lab.yml"):
        (directory / name).symlink_to(ROOT / "inventories/lab" / name)
    (directory / "group_vars/all/cluster.json").write_text(json.dumps(variables), encoding="utf-8")
    (directory / "hosts.json").write_text(json.dumps({"all": {"children": groups}}), encoding="utf-8")


def run_on_host(*command: str, script: str = "") -> str:
    """Run a command on the host, with a script as its input, and return its output."""
    return subprocess.check_output(["docker", "exec", "--interactive", CONTAINER, *command], input=script, text=True)


def run_sql(script: str, database: str = "postgres") -> str:
    """Run each statement of a script as the superuser, and return the rows."""
    psql = ["psql", "-XAtq", "--set=ON_ERROR_STOP=1", database]
    return run_on_host("runuser", "--user=postgres", "--", *psql, script=script).strip()


def add_tables(databases: int, first: int, last: int) -> None:
    """Create the tables from first to last in each database, and wait until they are on disk and their WAL is archived."""

    def fill(number: int) -> None:
        run_sql(CREATE_TABLES.format(owner=f"owner{number}", first=first, last=last), f"db{number}")

    run_sql("ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf();")
    with ThreadPoolExecutor(2) as workers:
        list(workers.map(fill, range(databases)))
    run_sql(f"{WAIT_FOR_ARCHIVE} ALTER SYSTEM RESET fsync; SELECT pg_reload_conf();")
    run_on_host("sync", "--file-system", "/var/lib/postgresql")


def read_host_usage(client: docker.APIClient) -> tuple[float, float]:
    """Return the CPU seconds of the host's cgroup, and its MiB of anonymous memory, which excludes the page cache and shared buffers."""
    stats = client.stats(CONTAINER, stream=False, one_shot=True)
    memory = stats["memory_stats"]["stats"]
    # The first name is that of cgroup v1.
    return stats["cpu_stats"]["cpu_usage"]["total_usage"] / 1e9, memory.get("total_rss", memory.get("anon")) / 2**20


@contextmanager
def sample_host_usage() -> Iterator[list[tuple[float, float]]]:
    """Yield a list that receives the host's usage before, during and after the block."""
    client, finished = docker.from_env().api, threading.Event()
    samples = [read_host_usage(client)]

    def sample() -> None:
        while not finished.wait(SAMPLE_SECONDS):
            samples.append(read_host_usage(client))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield samples
    finally:
        finished.set()
        sampler.join()
    samples.append(read_host_usage(client))


def print_run_cost(tree: Checkout, name: str, tables: int, playbook: str, **variables: object) -> None:
    """Run a playbook and print its row. Only backups and drills may report changes."""
    with sample_host_usage() as samples:
        cost = measure_playbook(tree, playbook, changes=playbook not in ("site", "check"), **variables)
    cpu, memory = samples[-1][0] - samples[0][0], max(memory for _cpu, memory in samples)
    print(
        f"| {name} | {tables:,} | {cost.seconds:.1f} | {cost.processor:.1f} | {cpu:.1f} | "
        f"{cost.memory:,.0f} | {memory:,.0f} |",
        flush=True,
    )


def measure_size(tree: Checkout, tables: int, retained: int) -> None:
    """Print the rows for the current number of tables, and delete the dumps."""
    print_run_cost(tree, "`site.yml`", tables, "site")
    print_run_cost(tree, "Full backup", tables, "backup", backup_engines=["postgresql"])
    print_run_cost(tree, "Logical dump", tables, "backup", backup_engines=["logical"])
    print_run_cost(tree, "Restore drill", tables, "restore_drill")
    print_run_cost(tree, "`check.yml`", tables, "check")
    if retained > 1:
        run_on_host("python3", "-", DUMPS, str(retained), script=COPY_DUMPS)
        print_run_cost(tree, f"`check.yml`, {retained} dumps per database", tables, "check")
    run_on_host("find", DUMPS, "-mindepth", "1", "-delete")


def main() -> None:
    """Measure and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tables", type=int, nargs="+", default=[1000, 10_000, 100_000])
    parser.add_argument("--databases", type=int, default=50)
    parser.add_argument("--retained", type=int, default=20, help="dumps of each database during the last check.yml")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        write_inventory(Path(directory), options.databases)
        tree = Checkout("present", ROOT, LAB, inventory=directory)
        tree.call("tools/start-docker")
        try:
            tree.play("molecule/default/create.yml")
            measure_playbook(tree, "site", changes=True)
            print(f"One run each. {describe_machine()}, PostgreSQL {run_sql('SHOW server_version')}.\n")
            print("| Run | Tables | Time (s) | Controller CPU (s) | Host CPU (s) | Controller MiB | Host MiB |")
            print("|---|---|---|---|---|---|---|")
            existing = 0
            for each in sorted(tables // options.databases for tables in options.tables):
                add_tables(options.databases, existing + 1, each)
                existing = each
                measure_size(tree, each * options.databases, options.retained)
        finally:
            # Deleting this many files takes longer than the playbook waits for Docker.
            subprocess.run(["docker", "rm", "--force", "--volumes", CONTAINER], check=False, capture_output=True)
            tree.play("molecule/default/destroy.yml")


if __name__ == "__main__":
    main()
