# SPDX-License-Identifier: Apache-2.0
"""Clusters of one or two hosts are valid, and a database host can replace the backup host."""

from __future__ import annotations

import pytest

BUCKET = {"name": "s3", "type": "s3", "bucket": "b", "endpoint": "s3.example.net", "region": "r", "locked": True}
BUCKET |= {"key": "k" * 20, "key_secret": "s3cr3t-s3cr3t-s3cr3t"}


def shrink(sample, count: int, **more):
    hosts = ("node1", "node2")[:count]
    return sample.groups(all=hosts, etcd=hosts[:1], postgresql=hosts, balancer=hosts, valkey=hosts, **more)


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("mode", [{}, {"valkey_mode": "replication", "valkey_instances": [{"port": 7001}]}])
def test_small_cluster_has_no_problem_or_warning(sample, count: int, mode: dict) -> None:
    verdict = shrink(sample, count).variables(**mode).verdict()
    assert (verdict.problems, verdict.warnings) == ((), ())


def test_replicas_need_a_second_host(sample) -> None:
    assert "lower valkey_replicas" in shrink(sample, 1).variables(valkey_replicas=1).only("valkey_placement").remedy


def test_growth_must_include_etcd(sample) -> None:
    assert sample.groups(etcd=("node1",)).rules() == ["etcd_single"]


@pytest.mark.parametrize(
    ("backup", "variables", "subject"),
    [
        (("node1",), {}, "pgbackrest_repositories and backup_offsite"),
        (("node1",), {"backup_offsite": [BUCKET]}, "pgbackrest_repositories"),
        ((), {"pgbackrest_repositories": [{"name": "main", "type": "disk"}]}, "pgbackrest_repositories"),
        ((), {"pgbackrest_repositories": [{"name": "main", "type": "disk", "shared": True}]}, ""),
        ((), {"pgbackrest_repositories": [BUCKET], "backup_offsite": [BUCKET]}, ""),
        (("vault",), {}, ""),
    ],
)
def test_warning_if_the_only_copy_is_with_the_data(sample, backup: tuple, variables: dict, subject: str) -> None:
    warnings = shrink(sample, 1, backup=backup).variables(**variables).verdict().warnings
    assert "".join(one.subject for one in warnings if one.rule == "backup_single_copy") == subject
