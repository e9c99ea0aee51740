# SPDX-License-Identifier: Apache-2.0
"""Which stopped members may take part in an election."""

from __future__ import annotations

import json

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.outdated_data import (
    WalPosition,
    find_election_blocker,
    parse_dcs_state,
    parse_wal_position,
)
from hypothesis import given
from hypothesis import strategies as st

STATUS = {"optime": 900, "slots": {"db_1": 900, "db_2": 800}}
SYNC = {"leader": "db-1", "sync_standby": "db-2,db-3", "quorum": 1}
QUORUM = {"initialize": "7", "status": json.dumps(STATUS), "sync": json.dumps(SYNC), "history": '[[1, 500, ""]]'}
PATRONI_3 = {**QUORUM, "status": '{"optime": 900}', "sync": '{"leader": "db-1", "sync_standby": "db-2"}'}
RESTORED = {"status": '{"optime":0}'}


@pytest.mark.parametrize(
    ("name", "own", "was_primary", "keys", "peer", "reason"),
    [
        ("db-1", (2, 900), True, QUORUM, None, ""),
        ("db-1", (2, 899), True, QUORUM, None, "the last leader reached 0/384 on timeline 2"),
        ("db-1", (2, 900), True, QUORUM, (2, 901), "db-3 has reached"),
        ("db-1", (2, 899), False, QUORUM, None, "the last leader reached"),
        ("db-2", (1, 999), True, QUORUM, None, "the last leader reached"),
        ("db-2", (2, 800), False, QUORUM, (2, 900), ""),
        ("db-2", (2, 799), False, QUORUM, None, "it had confirmed"),
        ("db-2", (2, 800), False, PATRONI_3, None, ""),
        ("db-2", (2, 800), False, PATRONI_3, (2, 900), "db-3 has reached"),
        ("db-2", (2, 900), False, PATRONI_3, (2, 950), ""),
        ("db-2", (1, 900), False, PATRONI_3, (2, 950), "db-3 has reached"),
        ("db-1", (3, 600), True, RESTORED, None, ""),
        ("db-1", (3, 600), True, RESTORED, (2, 900), ""),
        ("db-1", (2, 900), True, {}, None, "position of db-3 is unknown"),
        ("db-1", (2, 900), True, {"initialize": ""}, None, "position of db-3 is unknown"),
        ("db-1", (2, 900), True, {}, (0, 0), ""),
    ],
)
def test_reason_to_wait(*, name, own, was_primary, keys, peer, reason):
    peers = {"db-3": WalPosition(*peer) if peer else None}
    found = find_election_blocker(name, WalPosition(*own), was_primary, parse_dcs_state(keys), peers)
    assert reason in found if reason else found == ""


@given(st.lists(st.tuples(st.builds(WalPosition, st.integers(1, 3), st.integers(1, 5)), st.booleans()), min_size=2))
def test_exactly_the_most_advanced_members_start_after_etcd_lost_its_keys(members):
    positions = {f"db{number}": position for number, (position, _unused) in enumerate(members)}
    for name, (own, was_primary) in zip(positions, members, strict=True):
        peers = {peer: position for peer, position in positions.items() if peer != name}
        may_start = not find_election_blocker(name, own, was_primary, parse_dcs_state({}), peers)
        assert may_start == (own == max(positions.values()))


@pytest.mark.parametrize(
    ("state", "position"),
    [
        ({}, None),
        ({"role": "replica", "state": "starting", "database_system_identifier": "7"}, None),
        ({"role": "uninitialized"}, (0, 0)),
        ({"timeline": 2, "xlog": {"location": 9}, "database_system_identifier": "8"}, (0, 0)),
        ({"timeline": 2, "xlog": {"received_location": 4, "replayed_location": 9}}, (2, 9)),
    ],
)
def test_position_of_a_running_member(state, position):
    assert parse_wal_position(state, "7") == position
