# SPDX-License-Identifier: Apache-2.0
"""With patroni_wal_dir, reinitialized and restored members keep their WAL on a separate disk."""

from __future__ import annotations

import pytest
from support.lab import Lab
from support.snapshots import POSTGRESQL

pytestmark = pytest.mark.snapshot(POSTGRESQL)
DISK = "/srv/wal"
PATRONICTL = "patronictl --config-file /etc/patroni/config.yml"


def wal_directory(lab: Lab, name: str) -> str:
    """Return the real path of a member's pg_wal."""
    return str(lab.hosts[name].check_output("readlink --canonicalize /var/lib/postgresql/*/lab/pg_wal"))


def reinitialize(lab: Lab, name: str) -> None:
    """Rebuild a member with Patroni, after a switchover if it is the leader."""
    if lab.leader() == name:
        lab.play("switchover", patroni_wal_dir=DISK)
    lab.hosts[name].check_output(f"{PATRONICTL} reinit lab {name} --force --wait")
    lab.wait_for_replicas(180)


def test_wal_stays_on_its_disk_through_reinitialization_and_restore(lab: Lab) -> None:
    lab.play("_site/patroni", patroni_wal_dir=DISK)
    for name in sorted(lab.hosts, key=lab.leader().__eq__):
        reinitialize(lab, name)
        assert wal_directory(lab, name) == f"{DISK}/lab"
    assert lab.play("_site/patroni", patroni_wal_dir=DISK).changes == {}

    # A restore keeps the previous data directory, and its WAL stays on the WAL disk.
    lab.play("backup", "--extra-vars", "backup_engines=postgresql", patroni_wal_dir=DISK)
    lab.sql("CREATE TABLE wal_disk AS SELECT 1 AS number", "orderdb")
    lab.sql("SELECT pg_switch_wal()")
    assert set(lab.play("restore_postgresql", confirm_restore="lab", patroni_wal_dir=DISK).changes) == set(
        lab.all_hosts
    )
    for name, host in lab.hosts.items():
        assert wal_directory(lab, name) == f"{DISK}/lab"
        (previous,) = host.check_output("ls -d /var/lib/postgresql/*/lab.before-*").split()
        previous_wal = host.check_output(f"readlink --canonicalize {previous}/pg_wal")
        assert previous_wal == f"{DISK}/lab.before-{previous.rpartition('before-')[2]}"
        assert host.check_output(f"ls {previous_wal} | grep --count '^[0-9A-F]*$'") != "0"
    assert lab.sql("SELECT number FROM wal_disk", "orderdb") == "1"

    # The cleanup removes the previous WAL with its data directory.
    assert lab.play("restore_postgresql", restore_action="cleanup", confirm_restore="lab", patroni_wal_dir=DISK).changes
    for host in lab.hosts.values():
        assert host.check_output(f"ls {DISK}") == "lab"

    # Without the variable, a reinitialized member has its WAL in the data directory again.
    lab.play("_site/patroni")
    replica = min(set(lab.hosts) - {lab.leader()})
    reinitialize(lab, replica)
    assert not wal_directory(lab, replica).startswith(DISK)
