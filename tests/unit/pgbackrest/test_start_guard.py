# SPDX-License-Identifier: Apache-2.0
"""site.yml skips the guard step only if that step would have nothing to check."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import restore_state
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.restore_state import (
    MemberFacts,
    RestoreState,
)
from ansible_collections.holdfast.persistence.plugins.modules import _pgbackrest_restore

ARCHIVING = "archive_command = 'pgbackrest archive-push %p'"
UNFINISHED = (restore_state.PLANNED, restore_state.VERIFIED, restore_state.SERVING, restore_state.ROLLED_BACK)


@pytest.mark.parametrize(
    ("changes", "configuration", "repositories", "is_settled"),
    [
        ({}, ARCHIVING, 1, True),
        ({}, "", 0, True),
        ({}, "", 1, False),
        ({"system_identifier": 0}, ARCHIVING, 1, False),
        ({"overrides": ["archive_command"]}, ARCHIVING, 1, False),
        *(({"state": RestoreState(1, "one", "a", phase)}, ARCHIVING, 1, False) for phase in UNFINISHED),
    ],
)
def test_only_a_member_in_normal_service_is_settled(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    changes: dict[str, Any],
    configuration: str,
    repositories: int,
    is_settled: bool,
) -> None:
    monkeypatch.setattr(_pgbackrest_restore, "run_as_user", contextlib.nullcontext)
    (tmp_path / "postgresql.conf").write_text(configuration, encoding="utf-8")
    facts = replace(MemberFacts("a", system_identifier=7), **changes)
    settings = SimpleNamespace(data_dir=str(tmp_path), repositories=repositories)
    local: Any = SimpleNamespace(settings=settings, gather_facts=lambda: facts)
    assert _pgbackrest_restore.inspect_host(local)["is_settled"] is is_settled
