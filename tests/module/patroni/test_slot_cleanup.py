# SPDX-License-Identifier: Apache-2.0
"""patroni-follow cleans up the replication slots that the real Patroni leaves behind."""

from __future__ import annotations

import pytest
from support.servers.patroni_members import STREAMING, USER, run_cluster, wait_until
from support.servers.postgresql import load_program
from support.servers.run_module import run_module

pytestmark = pytest.mark.e2e_full

STATUS = "SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'n2'"
LOGICAL = "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'logical'"


def test_invalidated_and_leftover_slots_are_cleaned_up(monkeypatch: pytest.MonkeyPatch) -> None:
    program = load_program("patroni", "patroni_follow")
    monkeypatch.setattr(program, "IDLE_SECONDS", 0.5)
    with run_cluster(("n1", "n2"), (17, 17), wal_level="logical") as cluster:
        if USER != "postgres":
            cluster.query("n1", "CREATE ROLE postgres LOGIN SUPERUSER")
        monkeypatch.setattr(program.agent, "CONFIG_PATH", cluster.rest("n1")["config_file"])
        follower = program.LeaderWatcher({"host": str(cluster.directory / "n1"), "port": cluster.ports["n1"][0]})

        def configure(**config: object) -> None:
            run_module("patroni_config", {**cluster.rest("n1"), "config": config})

        segments = cluster.directory / "archive"
        segments.mkdir()
        segments.chmod(0o777)
        parameters = {"max_slot_wal_keep_size": "16MB", "wal_keep_size": "16MB"}
        configure(
            ignore_slots=[{"type": "logical", "plugin": "pgoutput"}, {"name": "feed"}],
            postgresql={"parameters": parameters, "recovery_conf": {"restore_command": f"cp {segments}/%f %p"}},
        )
        wait_until(lambda: cluster.query("n1", "SHOW max_slot_wal_keep_size") == "16MB", "the limit applies")
        cluster.stop("n2")
        for _unused in range(5):
            segment = cluster.query("n1", "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_current_xact_id()")
            for path in cluster.wal_dir("n1").glob("0*"):
                if path.name <= segment:
                    (segments / path.name).write_bytes(path.read_bytes())
        cluster.query("n1", "CHECKPOINT")
        assert cluster.query("n1", STATUS) == "lost"
        cluster.start("n2")
        wait_until(lambda: cluster.query("n1", STREAMING) == 1, "n2 has caught up from the archive")
        for name in ("holdfast_upgrade_5", "feed"):
            cluster.query("n1", f"SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")

        follower.watch()
        assert cluster.query("n1", STATUS) == "reserved"
        wait_until(lambda: cluster.query("n1", f"{STATUS} AND active") == "reserved", "n2 uses the new slot")
        assert cluster.query("n1", LOGICAL) == "feed,holdfast_upgrade_5"

        # This is how an upgrade ends. Patroni does not notice the slots that it has been ignoring.
        configure(ignore_slots=None)
        wait_until(lambda: "ignore_slots" not in cluster.read_key("config"), "the upgrade has ended")
        follower.watch()
        assert cluster.query("n1", LOGICAL) == "feed"
