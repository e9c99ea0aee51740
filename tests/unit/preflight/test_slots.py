# SPDX-License-Identifier: Apache-2.0
"""Logical slots that the preflight rejects."""

from __future__ import annotations

import pytest


@pytest.mark.parametrize(
    ("slot", "parameters", "expected"),
    [
        ({"name": "node2"}, {}, "a member or another slot"),
        ({"database": "shpo"}, {}, "undeclared database shpo"),
        ({}, {"wal_level": "replica"}, "wal_level replica"),
        ({}, {"max_replication_slots": 3}, "4 slots"),
    ],
)
def test_bad_slot(sample, slot, parameters, expected) -> None:
    valid = {"name": "feed", "database": "shop"}
    sample = sample.variables(patroni_databases=[{"name": "shop"}], patroni_logical_slots=[valid])
    assert "logical_slot" not in sample.rules()
    sample = sample.variables(patroni_logical_slots=[valid | slot], patroni_parameters=parameters)
    assert expected in sample.only("logical_slot").found
