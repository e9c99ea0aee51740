# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What a run of site.yml asks for, as digests: a host that is as the last run left it is settled only for the same wish."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from typing import Any

from ansible.release import __version__
from ansible_collections.holdfast.persistence.plugins.module_utils.preflight.model import Inventory
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.files import Digester
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.seal import Seen
from ansible_collections.holdfast.persistence.plugins.plugin_utils import templates
from ansible_collections.holdfast.persistence.plugins.plugin_utils.programs import collection

# What decides what a run does; the rest of the collection is for people.
CODE = ("playbooks", "plugins", "roles")
# What roles read of how Ansible connects, beside the address (roles/host/vars/main.yml).
CONNECTION = ("ansible_port",)
# The role's variables say what is refused, and never what is done.
JUDGING = "preflight_"


def of_run(inventory: Inventory, place: str, given: Mapping[str, Any], digest: Digester) -> Seen:
    """Return what counts for all hosts alike.

    Parameters: inventory, whose variables are evaluated; place, its folder, which is another one on the next controller; given, the
    variables with which somebody's playbook imports ours.
    """
    variables = {
        host.name: [
            {name: value for name, value in host.variables.items() if not name.startswith(JUDGING)},
            host.failed,
        ]
        for host in inventory.hosts
    }
    more = {name: templates.plain(value) for name, value in given.items() if not name.startswith("_")}
    return {
        "the inventory": {
            "variables": digest(_text(variables).replace(place, "")),
            "groups": digest(_text(inventory.groups)),
        },
        "the playbook": {"variables": digest(_text(more))},
        "the collection": {"version": collection.version(), "code": digest(content_of(*_code()))},
        "ansible-core": {"version": __version__},
    }


def _text(value: Any) -> str:
    return json.dumps(value, sort_keys=True, default=str)


def _code() -> list[str]:
    return [os.path.join(collection.ROOT, name) for name in CODE]


def key_of(secrets: str) -> str:
    """Return what digests are made with: the cluster's secrets themselves, so that no guess can be tried without them."""
    return (
        content_of(*(entry.path for entry in os.scandir(secrets) if entry.is_file())) if os.path.isdir(secrets) else ""
    )


def content_of(*paths: str) -> str:
    """Return the digest of files and of all that is in folders, wherever these are. What is not there counts as empty."""
    found = hashlib.sha256()
    for path in sorted(paths):
        for file in _files(path):
            with open(file, "rb") as stream:
                name = os.path.relpath(file, os.path.dirname(path))
                found.update(f"{name}\0{hashlib.file_digest(stream, 'sha256').hexdigest()}\0".encode())
    return found.hexdigest()


def _files(path: str) -> Iterator[str]:
    """Yield a file, or the files in a folder, Python's compiled code left out."""
    if os.path.isfile(path):
        yield path
    for folder, folders, names in os.walk(path):
        folders[:] = sorted(name for name in folders if name != "__pycache__")
        yield from (os.path.join(folder, name) for name in sorted(names))
