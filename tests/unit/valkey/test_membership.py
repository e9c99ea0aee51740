# SPDX-License-Identifier: Apache-2.0
"""Clearing migration marks. The real race is too rare to force, so these tests script the replica's replies."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import ClientPool, Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.membership import MembershipManager
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.topology import (
    ClusterView,
    parse_cluster_nodes,
)

pytestmark = pytest.mark.usefixtures("fake_clock")

PRIMARY, REPLICA, TARGET = (digit * 40 for digit in "123")
PRIMARY_ENDPOINT, REPLICA_ENDPOINT = Endpoint("192.0.2.1", 6379), Endpoint("192.0.2.2", 6379)


def build_replica_view(*slots: int) -> ClusterView:
    marks = "".join(f" [{slot}->-{TARGET}]" for slot in slots)
    return parse_cluster_nodes(f"{REPLICA} 192.0.2.2:6379@16379 myself,slave {PRIMARY} 0 0 1 connected{marks}\n")


def clear_slot_seven(replica_marks: list[tuple[int, ...]]) -> Mock:
    """Clear slot 7 while the replica reports these marked slots, one entry per query, and return the client pool."""
    primary = parse_cluster_nodes(f"{PRIMARY} 192.0.2.1:6379@16379 myself,master - 0 0 1 connected 0-16383\n")
    states = {
        PRIMARY_ENDPOINT: Mock(id=PRIMARY, view=primary),
        REPLICA_ENDPOINT: Mock(id=REPLICA, view=build_replica_view(7)),
    }
    clients = Mock(spec=ClientPool)
    clients.query_cluster_views.side_effect = [{REPLICA_ENDPOINT: build_replica_view(*s)} for s in replica_marks]
    MembershipManager(clients, Mock(wait_timeout=2)).clear_slot_migrations(states, {PRIMARY: ((7, 7),)})
    return clients


def test_command_is_repeated_until_the_replica_has_applied_it() -> None:
    sent = [call.args[0] for call in clear_slot_seven([(7,), (7,), ()]).run_commands.call_args_list]
    assert sent == [{PRIMARY_ENDPOINT: [("CLUSTER", "SETSLOT", 7, "STABLE")]}] * 3


def test_mark_of_a_migration_that_will_be_resumed_is_not_awaited() -> None:
    assert clear_slot_seven([(8,)]).run_commands.call_count == 1


def test_replica_that_keeps_its_mark_is_named() -> None:
    with pytest.raises(OperationError, match=r"within 2 s: 192\.0\.2\.2:6379: still marks a slot"):
        clear_slot_seven([(7,)] * 100)
