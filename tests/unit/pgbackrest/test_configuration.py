# SPDX-License-Identifier: Apache-2.0
"""The pgBackRest configuration of a member."""

from __future__ import annotations

import configparser

from support import plans


def test_commands_that_resolve_paths_locally_get_the_path_on_the_backup_host() -> None:
    """Otherwise, heartbeats and the archive listing of a restore would use pgBackRest's default path."""
    config = configparser.ConfigParser(strict=False)
    repositories = [{"name": "main", "type": "host", "path": "/srv/backups"}]
    config.read_string(plans.render("pgbackrest/pgbackrest.conf", pgbackrest_repositories=repositories))
    for command in ("repo-get", "repo-ls", "repo-put"):
        assert config[f"global:{command}"]["repo1-path"] == "/srv/backups"
    assert "repo1-path" not in config["global"]
