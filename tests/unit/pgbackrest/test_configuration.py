# SPDX-License-Identifier: Apache-2.0
"""The pgBackRest configuration of a member."""

from __future__ import annotations

import configparser
from typing import Any

import pytest
from support import plans


def test_commands_that_resolve_paths_locally_get_the_path_on_the_backup_host() -> None:
    """Otherwise, heartbeats and the archive listing of a restore would use pgBackRest's default path."""
    config = configparser.ConfigParser(strict=False)
    repositories = [{"name": "main", "type": "host", "path": "/srv/backups"}]
    config.read_string(plans.render("pgbackrest/pgbackrest.conf", pgbackrest_repositories=repositories))
    for command in ("repo-get", "repo-ls", "repo-put"):
        assert config[f"global:{command}"]["repo1-path"] == "/srv/backups"
    assert "repo1-path" not in config["global"]


@pytest.mark.parametrize(
    ("own", "shared", "days"),
    [({}, {}, 365), ({"options": {"retention-history": 30}}, {}, 30), ({}, {"repo1-retention-history": 0}, 0)],
)
def test_backup_history_retention_is_set_once(own: dict[str, Any], shared: dict[str, int], days: int) -> None:
    repositories = [{"name": "main", "type": "disk", "encrypt": False, **own}]
    text = plans.render("pgbackrest/pgbackrest.conf", pgbackrest_repositories=repositories, pgbackrest_options=shared)
    assert [line for line in text.splitlines() if "retention-history" in line] == [f"repo1-retention-history={days}"]
