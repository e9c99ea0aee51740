# SPDX-License-Identifier: Apache-2.0
"""Playbooks reject invalid requests for the lab's cluster, whose hosts are represented by their recorded probes."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
from support import recorded_run

DOWN = {"cluster_hosts_down": ["node3"]}


@pytest.mark.parametrize(
    ("playbook", "options", "message"),
    [
        ("reconnect_pools", {}, "reconnect_pools_database is required. Set it to the name of the PostgreSQL database."),
        ("events_export", {"events_export_archive": ""}, "archive is required. Set it to the archive name."),
        ("akka_import", {"akka_import_archive": "actors"}, "Set it to the name of the journal database."),
        ("remove_node", {}, "remove_node_host is ''"),
        ("remove_node", {"remove_node_host": "node9"}, "remove_node_host is 'node9'"),
        ("rotate_certificates", {"rotate_certificates_ca": "start"}, "one of (empty), begin, switch, finish"),
        ("rotate_certificates", {"limit": "node1"}, "Run it without --limit"),
        ("upgrade_postgresql", {"limit": "node1"}, "Run it without --limit"),
        ("upgrade_release", {"limit": "backup1", "check": True, "upgrade_to": "forky"}, "Run it without --limit"),
        ("reboot", {"switchover_engine": "valkey"}, "applies only to switchover.yml"),
        ("failover_drill", DOWN, "cannot run without node3"),
        ("failover_drill", {"failover_drill_faults": "flood"}, "any of killed_postgresql, isolated_primary"),
        ("update", DOWN, "cannot run without node3 (listed in cluster_hosts_down)"),
        ("replace_node", {**DOWN, "replace_node_host": "node1"}, "cannot run without node3"),
        ("replace_node", {"limit": "node3", "replace_node_host": "node3"}, "Run it without --limit"),
        ("backup", {"cluster_hosts_down": ["backup1"]}, "cannot run without backup1"),
    ],
    ids=str,
)
def test_specification_rejects(tmp_path: Path, playbook: str, options: dict[str, Any], message: str) -> None:
    with recorded_run.start(playbook, tmp_path, **options) as run:
        error = run.check_specification()
    assert error.startswith("Nothing was changed.")
    assert message in error


@pytest.mark.parametrize("limit", ["all", "node2"])
def test_preflight_accepts_the_recorded_cluster(tmp_path: Path, limit: str) -> None:
    with recorded_run.start("site", tmp_path, limit=limit) as run:
        assert run.check_preflight() == ""


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"patroni_watchdog": "required"}, "/dev/watchdog is not available in this container"),
        ({"valkey_mode": "replication"}, "Valkey is installed in cluster mode"),
        ({"cluster_postgresql_version": "18"}, "or run upgrade_postgresql.yml"),
    ],
    ids=str,
)
def test_preflight_rejects(tmp_path: Path, variables: dict[str, Any], message: str) -> None:
    with recorded_run.start("site", tmp_path, **variables) as run:
        assert message in run.check_preflight()


def test_missing_secrets_are_rejected_and_not_generated(tmp_path: Path) -> None:
    with recorded_run.start("site", tmp_path, check=True) as run:
        (run.secrets / "valkey_admin").unlink()
        assert "the secret valkey_admin is in use but missing" in run.check_preflight()
        shutil.rmtree(run.secrets)
        assert "[ca_mismatch]" in run.check_preflight()
        assert not run.secrets.exists()


def test_new_balancer_is_rejected_if_limit_excludes_the_others(tmp_path: Path) -> None:
    inventory = tmp_path / "hosts.json"
    inventory.write_text(json.dumps({"balancer": {"hosts": {"backup1": None}}}))
    with recorded_run.start("site", tmp_path, inventories=[inventory], limit="backup1") as run:
        assert "[vip_peers]" in run.check_preflight()


@pytest.mark.parametrize(("tag", "rule"), [("etcd", "etcd_members"), ("valkey", "valkey_majority")])
def test_removal_that_leaves_too_few_hosts_is_rejected(tmp_path: Path, tag: str, rule: str) -> None:
    with recorded_run.start("remove_node", tmp_path, tags=[tag], remove_node_host="node3") as run:
        assert f"[{rule}]" in run.check_preflight(leaving_host="node3")
