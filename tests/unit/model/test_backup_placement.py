# SPDX-License-Identifier: Apache-2.0
"""Where the backup jobs run if the inventory has no backup host, and how one host grows."""

from __future__ import annotations

from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import HostFacts
from support.plans import ADDRESSES, GROUPS, plan

NO_BACKUP_HOST = {**GROUPS, "backup": []}
REPOSITORY: dict[str, Any] = {"pgbackrest_repositories": [{"name": "main", "type": "disk", "shared": True}]}


def list_jobs(host: str, **variables: Any) -> dict[str, str]:
    return {job["kind"]: job.get("where", "here") for job in plan(host, NO_BACKUP_HOST, **variables)["backup"]["jobs"]}


def test_repository_alone_does_not_put_dumps_on_the_data_disk() -> None:
    assert list_jobs("db2", **REPOSITORY) == {"pgbackrest": "primary", "drill": "first", "metrics": "here"}


def test_every_member_has_every_job_if_the_files_have_a_place() -> None:
    jobs = list_jobs("db2", **REPOSITORY, backup_dir="/mnt/backups")
    assert {kind for kind, where in jobs.items() if where == "first"} == {
        "logical",
        "valkey",
        "prune",
        "drill",
        "names",
    }
    backup = plan("db2", NO_BACKUP_HOST, backup_dir="/mnt/backups")["backup"]
    assert backup["programs"][0]["settings"]["candidates"] == [ADDRESSES["db1"], ""]
    assert "backup" in [
        user["name"] for user in plan("cache1", NO_BACKUP_HOST, backup_dir="/mnt/backups")["valkey"]["acl"]
    ]


def test_on_demand_backups_use_the_first_host_that_is_not_down() -> None:
    def list_engines(host: str, *down: str) -> list[str]:
        return plan(host, NO_BACKUP_HOST, backup_dir="/mnt/backups", cluster_hosts_down=[*down])["backup"]["engines"]

    assert (list_engines("db1"), list_engines("db2")) == (["logical", "valkey"], [])
    assert list_engines("db2", "db1") == ["logical", "valkey"]


def test_new_sentinels_do_not_vote_while_they_outnumber_the_running_ones() -> None:
    hosts = ["db1", "db2", "cache1"]

    def list_joining(*deployed: str) -> list[str]:
        facts = {name: HostFacts("trixie", address=ADDRESSES[name] if name in deployed else "") for name in hosts}
        return plan("db1", {**GROUPS, "valkey": hosts}, facts, valkey_mode="replication")["haproxy"][
            "joining_sentinels"
        ]

    assert list_joining("db1") == ["db2", "cache1"]
    assert list_joining() == list_joining("db1", "db2") == list_joining(*hosts) == []


def test_member_in_the_backup_group_backs_up_to_every_repository() -> None:
    groups, repositories = (
        {**GROUPS, "backup": ["db2"]},
        [{"name": "main", "type": "host"}, {"name": "s3", "type": "s3"}],
    )
    own = [
        plan(host, groups, pgbackrest_repositories=repositories)["pgbackrest"]["own_repositories"]
        for host in ("db1", "db2")
    ]
    assert own == [[], [1, 2]]
