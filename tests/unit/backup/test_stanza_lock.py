# SPDX-License-Identifier: Apache-2.0
"""Creating or upgrading the stanza while WAL archiving holds its lock."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.repository import Stanza
from ansible_collections.holdfast.persistence.plugins.modules import pgbackrest_stanza

pytestmark = pytest.mark.usefixtures("fake_clock")

BUSY = (50, "ERROR: [050]: unable to acquire lock on file '/var/spool/pgbackrest/lock/lab-archive-1.lock'", "")
MISMATCH = (28, "ERROR: [028]: backup and archive info files exist but do not match the database", "")
SUCCESS = (0, "", "")


def fail(msg: str) -> None:
    raise RuntimeError(msg)


def reconcile(
    responses: Iterable[tuple[int, str, str]], version: str | None, *, new_cluster: bool = False
) -> list[str]:
    """Return the actions for a PostgreSQL 17 cluster. version is that of the existing stanza."""
    module = mock.Mock(
        params={"stanza": "lab", "postgresql_version": "17", "new_cluster": new_cluster, "addresses": []}
    )
    module.run_command.side_effect = responses
    module.fail_json.side_effect = fail
    stanza = Stanza(
        "lab", {1: (0, "ok") if version else (1, "missing stanza path")}, (), {}, 7, {7: version} if version else {}
    )
    with mock.patch.object(pgbackrest_stanza, "exclude_unreachable_hosts", list):
        return pgbackrest_stanza.create_or_upgrade_stanza(module, stanza)


def test_missing_stanza_waits_for_the_lock() -> None:
    assert reconcile([BUSY, SUCCESS], None) == ["create"]


def test_current_stanza_does_not_wait_for_the_lock() -> None:
    assert reconcile([BUSY], "17") == []


@pytest.mark.parametrize(("version", "new_cluster"), [("15", False), ("17", True)], ids=["upgraded", "replaced"])
def test_stanza_of_the_previous_cluster_is_upgraded_although_the_lock_was_held(version: str, new_cluster: bool) -> None:
    assert reconcile([BUSY, MISMATCH, BUSY, SUCCESS], version, new_cluster=new_cluster) == ["upgrade"]


def test_lock_that_is_never_released_is_an_error_only_if_the_stanza_must_change() -> None:
    assert reconcile(itertools.repeat(BUSY), "17", new_cluster=True) == []
    for version in (None, "15"):
        with pytest.raises(RuntimeError, match="unable to acquire lock"):
            reconcile(itertools.repeat(BUSY), version)
