# SPDX-License-Identifier: Apache-2.0
"""Clusters that versions 0.1 and 0.2.0 installed are upgraded without client errors.

HOLDFAST_FROM selects another commit of 0.1. The checkout must have the history that contains it.
"""

from __future__ import annotations

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from harness import ROOT, playbook, workload
from harness.lab import Lab
from harness.readiness import wait_for_postgresql, wait_for_valkey
from harness.snapshots import Snapshot, create_hosts, wait_until_booted

# The last commit with everything that docs/upgrade.md describes for 0.1, including the agents' shared code directory.
FROM = os.environ.get("HOLDFAST_FROM") or "524383ea"


def export_earlier_version(revision: str) -> Path:
    """Extract the earlier version, create its virtual environment, and return its directory."""
    resolve = ["git", "rev-parse", "--verify", "--quiet", f"{revision}^{{commit}}"]
    commit = subprocess.run(resolve, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
    assert commit, f"{revision} is not a commit in this checkout. Run `git fetch --unshallow`, or set HOLDFAST_FROM."
    directory = ROOT / ".cache/earlier" / commit
    directory.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True).stdout
    subprocess.run(["tar", "--extract", "--directory", directory], input=archive, check=True)
    subprocess.run([directory / "tools/bootstrap"], check=True)
    return directory


def install_earlier_version(lab: Lab) -> None:
    earlier = export_earlier_version(os.environ["HOLDFAST_FROM"])
    create_hosts(lab)
    environment = {
        **os.environ,
        **playbook.SETTINGS,
        "ANSIBLE_CONFIG": str(earlier / "ansible.cfg"),
        "ANSIBLE_COLLECTIONS_PATH": str(earlier / ".link"),
    }
    words = [
        str(earlier / ".venv/bin/ansible-playbook"),
        "--inventory=inventories/lab",
        "molecule/default/converge.yml",
    ]
    done = playbook.run(words, environment, earlier)
    assert done.returncode == 0, done.failures


def wait_for_cluster(lab: Lab) -> None:
    wait_until_booted(lab)
    wait_for_postgresql(lab)
    wait_for_valkey(lab)


EARLIER = Snapshot(
    "earlier-version", prepare=install_earlier_version, ready=wait_for_cluster, environment={"HOLDFAST_FROM": FROM}
)
RELEASE_0_2 = replace(EARLIER, name="release-0-2", environment={"HOLDFAST_FROM": "d676b789"})


def postmasters(lab: Lab) -> dict[str, str]:
    return {host: lines.splitlines()[0] for host, lines in workload.started(lab).items()}


@pytest.mark.snapshot(EARLIER)
def test_upgrade_and_migration_to_a_separate_client_ca_under_load(lab: Lab) -> None:
    client_ca = lab.secrets / "tls/clients-ca.crt"
    assert not client_ca.exists()
    workload.data(lab)
    (original_ca,), before = workload.authorities(lab), postmasters(lab)
    with workload.applications(lab):
        lab.play("site")
    assert workload.authorities(lab) == [original_ca]
    assert postmasters(lab) == before
    workload.unchanged(lab)
    # reserved_connections is new since 0.1 and needs a restart, which check.yml reports as a warning.
    workload.check(lab, "critical")

    for step in ("begin", "switch", "finish"):
        with workload.applications(lab):
            lab.play("rotate_certificates", rotate_certificates_ca=step)
    assert original_ca not in workload.authorities(lab)
    assert original_ca in client_ca.read_text()
    workload.check(lab, "critical")


@pytest.mark.snapshot(RELEASE_0_2)
def test_upgrade_from_0_2_0_under_load_restarts_no_database_server(lab: Lab) -> None:
    def servers() -> list[object]:
        return [postmasters(lab), *(host.check_output("pgrep valkey-server") for host in lab.hosts.values())]

    workload.data(lab)
    before, cache = servers(), "/var/lib/holdfast/settled.json"
    lab.hosts["node1"].check_output(f"touch {cache}")
    with workload.applications(lab):
        lab.play("site")
    assert servers() == before
    assert not lab.hosts["node1"].file(cache).exists
    workload.unchanged(lab)
    # pg_stat_statements is loaded at the next planned restart.
    assert "pg_stat_statements is not active" in lab.play("status", status_queries=True).stdout
    lab.play("update", "--tags=patroni", update_packages=False)
    assert (
        lab.sql("SELECT count(*) > 0 FROM pg_stat_statements; SHOW max_wal_size; SHOW random_page_cost") == "t\n2GB\n4"
    )
    workload.check(lab)
