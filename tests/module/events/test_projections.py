# SPDX-License-Identifier: Apache-2.0
"""Projections that stand still are found in stores that Marten wrote, and no others."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.clients import stalled


@pytest.mark.parametrize(("store", "name"), [("9.29.0/guid", "Order:All"), ("9.58.0/tenants", "Order:All:north")])
def test_a_projection_is_named_only_while_it_leaves_an_event_waiting(server, store, name):
    server.make("projected", f"marten-{store}")

    def found(change: str) -> list[str]:
        with server.connect("projected") as connection, connection.transaction():
            connection.execute(f"UPDATE events.{change}")
            return [finding.found.partition(",")[0] for finding in stalled(connection.cursor(), "here")]

    earlier = "now() - interval '1 hour'"
    assert found(f"mt_events SET timestamp = {earlier}") == []
    assert found(f"mt_event_progression SET last_seq_id = 10, last_updated = now() WHERE name = '{name}'") == []
    assert found(f"mt_event_progression SET last_updated = {earlier}") == [f"projection {name} is stalled at event 10"]
    assert found("mt_events SET timestamp = now()") == []
