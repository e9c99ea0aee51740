# SPDX-License-Identifier: Apache-2.0
"""Export and import Marten stores, and compare every row of every table."""

from __future__ import annotations

import pytest
from support.servers.event_stores import STORES


@pytest.mark.parametrize("store", STORES)
def test_store_import_is_complete_and_idempotent(server, tmp_path, store):
    server.make("source", store)
    server.make("target", store, rows=False)
    preview, exported = server.export("source", tmp_path, check=True), server.export("source", tmp_path)
    assert exported["changed"]
    assert preview["layout"] == exported["layout"]
    assert not server.export("source", tmp_path)["changed"]
    before = server.tables("target")
    planned = server.load("target", tmp_path, check=True)
    assert server.tables("target") == before
    done = server.load("target", tmp_path)
    assert done["changed"]
    assert {name: planned[name] for name in ("inserted", "present", "streams", "documents", "sequences")} == {
        name: done[name] for name in ("inserted", "present", "streams", "documents", "sequences")
    }
    assert server.tables("target") == server.tables("source")
    assert server.sequences("target") == server.sequences("source")
    again = server.load("target", tmp_path)
    assert (again["changed"], again["inserted"], again["streams"]) == (False, 0, 0)
    assert server.tables("target") == server.tables("source")
