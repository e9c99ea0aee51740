# SPDX-License-Identifier: Apache-2.0
"""When a primary that starts waits for its replica, and what ends the wait."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import yielding
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import View, parse_nodes

ME, REPLICA = "a" * 40, "d" * 40
OTHERS = (
    f"{'b' * 40} 192.0.2.2:7001@17001 master - 0 0 2 connected 100-199",
    f"{'c' * 40} 192.0.2.3:7001@17001 master - 0 0 3 connected 200-16383",
)
RESTARTED = {"role": "slave", "master_link_down_since_seconds": "-1"}
APPENDING = {"appendonly": "yes", "appendfsync": "everysec", "save": ""}


def own(replica: str = "slave", slots: str = "0-99", others: tuple[str, ...] = OTHERS) -> View:
    """Return the nodes.conf of the server that starts."""
    me = f"{ME} 192.0.2.1:7001@17001 myself,master - 0 0 5 connected {slots}".strip()
    return parse_nodes("\n".join([me, f"{REPLICA} 192.0.2.2:7002@17002 {replica} {ME} 0 0 5 connected", *others]))


@pytest.mark.parametrize(
    ("settings", "shut_down", "kept"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"appendfsync": "always"}, False, True),
        ({"appendfsync": "always", "no-appendfsync-on-rewrite": "yes"}, False, False),
        ({"appendfsync": "always", "appendonly": "no", "save": "900 1"}, False, False),
        ({"appendonly": "no", "save": "900 1"}, True, True),
        ({"appendonly": "no"}, True, False),
    ],
)
def test_files_hold_every_write(settings: dict[str, str], shut_down: bool, kept: bool) -> None:
    assert yielding.kept_everything({**APPENDING, **settings}, shut_down=shut_down) is kept


def test_a_primary_waits_for_its_replica() -> None:
    assert [node.id for node in yielding.successors(own())] == [REPLICA]


@pytest.mark.parametrize(
    "view",
    [own(replica="slave,fail"), own(slots=""), own(others=OTHERS[:1])],
    ids=["the replica has failed", "no slots", "no majority"],
)
def test_nobody_waits_for_an_election_that_cannot_come(view: View) -> None:
    assert yielding.successors(view) == ()


@pytest.mark.parametrize(
    ("other", "settings", "expected"),
    [
        ({"role": "master", "second_repl_offset": "-1"}, {}, "All replicas have also restarted"),
        ({"role": "master", "second_repl_offset": "15"}, {}, "The replica b has been promoted"),
        (RESTARTED, {}, "All replicas have also restarted"),
        (RESTARTED, {"cluster-replica-validity-factor": "0"}, ""),
        ({**RESTARTED, "master_link_down_since_seconds": "2"}, {}, ""),
        ({}, {}, ""),
    ],
)
def test_wait_lasts_while_any_replica_could_be_elected(
    other: dict[str, str], settings: dict[str, str], expected: str
) -> None:
    found = yielding.outcome({"a": RESTARTED, "b": other}, settings)
    assert found.startswith(expected) and bool(found) == bool(expected)


def test_the_wait_outlasts_the_slowest_election_that_was_measured() -> None:
    assert yielding.patience({"cluster-node-timeout": "5000"}) == 13
