# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How modules reach Patroni: the options of the documentation fragment `patroni`, and the client made of them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.common.yaml import HAS_YAML, yaml_load

from .rest import Client, PatroniError, login_of

# Longer than the longest loop_wait of the profiles.
PATIENCE_SECONDS = 15


def argument_spec(**options: Any) -> dict[str, Any]:
    """Return the connection options and those of a module."""
    return {
        "url": {"type": "str", "required": True},
        "ca_cert": {"type": "path", "required": True},
        "client_cert": {"type": "path", "required": True},
        "config_file": {"type": "path", "default": "/etc/patroni/config.yml"},
        "timeout": {"type": "float", "default": 5.0},
        **options,
    }


def client_of(params: Mapping[str, Any], url: str | None = None) -> Client:
    """Return a client for the options of a module, or for another member's url. Raises PatroniError."""
    where = url or params["url"]
    login = read_login(params["config_file"], where)
    files = params["ca_cert"], params["client_cert"]
    return Client(where, *files, params["timeout"], login=login, patience=PATIENCE_SECONDS)


def read_login(path: str, url: str) -> str:
    """Return what login_of finds in this host's configuration, empty without one. Raises PatroniError where it can't be read."""
    try:
        with open(path, encoding="utf-8") as stream:
            text = stream.read()
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise PatroniError(url, f"{path} cannot be read: {error}", "Run it as root") from error
    if not HAS_YAML:
        raise PatroniError(
            url, f"{path} cannot be read without PyYAML", "Install python3-yaml for the host's interpreter"
        )
    return login_of(yaml_load(text) or {})
