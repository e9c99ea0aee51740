# SPDX-License-Identifier: Apache-2.0
"""The hosts have the programs of this version of the collection."""

from __future__ import annotations

import yaml
from support import ROOT
from support.lab import Lab
from testinfra.host import Host

DIRECTORY = "/usr/local/lib/holdfast/programs"
ON_POSTGRESQL = {
    "etcd-leader-away",
    "patroni-fencing",
    "patroni-follow",
    "patroni-guard",
    "patroni-start-check",
    "pgbackrest-heartbeat",
    "pgbackrest-replica",
}
ON_MONITORED = {"holdfast-check", "holdfast-metrics"}
ON_CONVERGED = ON_POSTGRESQL | {
    "pgbouncer-hold",
    "pgbouncer-reload",
    "pgbouncer-supervisor",
    "pgbouncer-renew",
    "valkey-respread",
    "valkey-yield",
    "vip-probe",
}


def read_versions(host: Host) -> dict[str, str]:
    """Return what each program says of itself."""
    names = host.check_output(f"ls {DIRECTORY}").split()
    reported = [host.check_output(f"/usr/bin/python3 -I {DIRECTORY}/{name} --version") for name in names]
    assert [line.split()[0] for line in reported] == names
    return dict(line.split(maxsplit=1) for line in reported)


def test_agents_match_the_collection_version(lab: Lab) -> None:
    version = yaml.safe_load((ROOT / "galaxy.yml").read_text())["version"]
    for host in lab.hosts.values():
        found = read_versions(host)
        assert set(found) == ON_CONVERGED | (ON_MONITORED if lab.monitored else set())
        assert {text.split()[0] for text in found.values()} == {version}
    assert set(read_versions(lab.backup)) == {"holdfast-backup"} | (ON_MONITORED if lab.monitored else set())
    assert (
        lab.backup.check_output("holdfast-backup --version")
        == f"holdfast-backup {read_versions(lab.backup)['holdfast-backup']}"
    )


def test_no_shared_agent_code_remains(lab: Lab) -> None:
    for host in (*lab.hosts.values(), lab.backup):
        assert (
            host.check_output(
                "find /usr/local/lib/holdfast -path */programs -prune -o -name ansible_collections -print"
            )
            == ""
        )
