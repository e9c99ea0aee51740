# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the modules with the steps of an upgrade are told about a host: the options of the documentation fragment `postgresql_upgrade`."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from typing import Any

from ...files.lock import locked
from ...refusal import Refusal
from . import steps
from .host import Host, Places, standing
from .server import Server

# A step that a killed run has left at work ends with its program.
LOCK_SECONDS = 60


def argument_spec(**options: Any) -> dict[str, Any]:
    """Return the shared options and those of a module."""
    version = {
        "version": {"type": "int", "required": True},
        "data_dir": {"type": "path", "required": True},
        "bin_dir": {"type": "path", "required": True},
    }
    return {
        "old": {"type": "dict", "options": version},
        "new": {"type": "dict", "options": version},
        "wal_dir": {"type": "path", "default": ""},
        "user": {"type": "str", "default": "postgres"},
        "socket_dir": {"type": "path", "default": "/var/run/postgresql"},
        "port": {"type": "int", "default": 5432},
        "folder": {"type": "path", "default": "/var/lib/holdfast/upgrade"},
        "config_file": {"type": "path", "default": "/etc/patroni/config.yml"},
        "unit": {"type": "str", "default": "patroni.service"},
        "accept": {"type": "list", "elements": "str", "default": []},
        "jobs": {"type": "int", "default": 0},
        **options,
    }


def places_of(params: Mapping[str, Any]) -> Places:
    """Return where things are on this host."""
    return Places(params["folder"], os.path.normpath(params["wal_dir"]) if params["wal_dir"] else "")


def jobs_of(params: Mapping[str, Any]) -> int:
    """Return how many tables or databases are worked on at once."""
    return params["jobs"] or os.cpu_count() or 1


@contextlib.contextmanager
def host_of(params: Mapping[str, Any]) -> Iterator[Host]:
    """Give the host of a module's options, to this process alone. Raises Refusal, also where another upgrade is under way, OSError."""
    if not (params["old"] and params["new"]):
        raise Refusal(f"old and new are missing, which step={params['step']} needs")
    places, where = places_of(params), (params["user"], params["socket_dir"], params["port"])
    old, new = (
        Server(item["version"], item["data_dir"], item["bin_dir"], *where) for item in (params["old"], params["new"])
    )
    with _alone(standing(places.folder)):
        host = Host(places, old, new, params["unit"])
        steps.refuse_another(host.state, str(old.version), str(new.version))
        yield host


def reported_of(state: Mapping[str, Any]) -> dict[str, Any]:
    """Return what every step tells."""
    return {"state": state, "under_way": steps.is_under_way(state), "can_lead_back": steps.can_lead_back(state)}


@contextlib.contextmanager
def _alone(folder: str) -> Iterator[None]:
    """Wait for a step that a killed run has left at work here. The kernel lets the lock go with this process. Raises Refusal, OSError."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if not locked(descriptor, LOCK_SECONDS):
            raise Refusal(
                f"a step of an earlier run is still at work after {LOCK_SECONDS} s",
                f"`fuser -v {folder}` shows its process",
            )
        yield
    finally:
        os.close(descriptor)
