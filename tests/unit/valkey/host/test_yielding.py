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
APPENDING = {"appendonly": "yes", "appendfsync": "everysec", "save": ""}


def own(replica: str = "slave", slots: str = "0-99", others: tuple[str, ...] = OTHERS) -> View:
    """Return the nodes.conf of the server that starts."""
    me = f"{ME} 192.0.2.1:7001@17001 myself,master - 0 0 5 connected {slots}".strip()
    return parse_nodes("\n".join([me, f"{REPLICA} 192.0.2.2:7002@17002 {replica} {ME} 0 0 5 connected", *others]))


def replaced(epoch: int) -> View:
    """Return a nodes.conf in which the replica owns the slots."""
    return parse_nodes("\n".join([f"{REPLICA} 192.0.2.2:7002@17002 master - 0 0 {epoch} connected 0-99", *OTHERS]))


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


def test_a_neighbour_that_knows_of_the_election_ends_the_wait() -> None:
    assert yielding.successor(own(), [own()]) is None
    elected = yielding.successor(own(), [own(), replaced(epoch=6)])
    assert elected is not None and elected.id == REPLICA


def test_a_file_from_the_time_when_the_replica_led_before_ends_no_wait() -> None:
    assert yielding.successor(own(), [replaced(epoch=4)]) is None


def test_the_wait_outlasts_the_slowest_election_that_was_measured() -> None:
    assert yielding.patience({"cluster-node-timeout": "5000"}) == 13
