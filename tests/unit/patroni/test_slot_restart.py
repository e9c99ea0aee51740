# SPDX-License-Identifier: Apache-2.0
"""Adding a logical slot restarts the replicas, so it has the preconditions of a restart."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import requirements
from ansible_collections.holdfast.persistence.plugins.modules import _patroni_slots

FEED = {"name": "feed", "database": "shop", "plugin": "pgoutput", "state": "present"}
MEMBERS = [
    {"name": "node1", "role": "leader", "state": "running"},
    {"name": "node2", "role": "replica", "state": "streaming"},
]


@pytest.mark.parametrize(
    ("cluster", "preloaded", "error"),
    [
        ({}, "", ""),
        ({"pause": True}, "", "Patroni is paused"),
        ({"scheduled_switchover": {"at": "2099-01-01"}}, "", "a switchover is scheduled"),
        ({}, "pgaudit", "node2: lacks the preloaded library pgaudit"),
    ],
)
def test_replica_is_restarted_only_if_the_preconditions_are_met(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, cluster: dict[str, Any], preloaded: str, error: str
) -> None:
    file = tmp_path / "config.yml"
    server = {"bin_dir": str(tmp_path), "data_dir": str(tmp_path), "authentication": {"rewind": {"username": "r"}}}
    file.write_text(json.dumps({"postgresql": server}))
    client, session = MagicMock(), MagicMock()
    client.get.side_effect = {"/cluster": {"members": MEMBERS, **cluster}, "/config": {}}.get
    session.__enter__.return_value = session
    session.fetch_value.return_value = "logical"
    session.query.return_value = [{"state": b""}]
    monkeypatch.setattr(_patroni_slots, "create_client", lambda _params: client)
    monkeypatch.setattr(_patroni_slots, "run_script_as_postgres", MagicMock())
    monkeypatch.setattr(_patroni_slots.SqlClient, "connect", lambda _self: session)
    monkeypatch.setattr(requirements, "_query_system_catalogs", lambda _options: ({}, [], []))
    # The first call reads the replica's slots, and the second the primary's.
    monkeypatch.setattr(_patroni_slots.slots, "read_slots", MagicMock(side_effect=[{}, {"feed": {}}]))
    monkeypatch.setattr(
        requirements, "_read_startup_settings", lambda *_arguments: {"shared_preload_libraries": preloaded}
    )
    params = {"member": "node2", "slots": [FEED], "port": 1, "wait": 0, "config_file": str(file)}
    member = _patroni_slots.SlotManager(MagicMock(params=params, check_mode=False))
    if error:
        with pytest.raises(OperationError, match=error):
            member.copy_to_replica()
    else:
        member.copy_to_replica()
    assert client.post.called == (not error)
