# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Load in Ansible's main process what its workers would otherwise load again for every task and host."""

from __future__ import annotations

import gc
import os
from typing import Any

from ansible.plugins.loader import action_loader, connection_loader, lookup_loader

from .workers import RUN_DIRECTORY

# Lists the connection plugins in use. Only workers know them, and Ansible preloads none that has a fully qualified name.
CONNECTIONS = RUN_DIRECTORY / "holdfast-connections"
ACTIONS = ("holdfast.persistence._run_module", "holdfast.persistence._progress")
LOOKUPS = ("holdfast.persistence._secret_value", "holdfast.persistence.secret")


def install_pre_fork_hooks() -> None:
    """Prepare each fork of a worker. Call this once, in the main process."""
    main = os.getpid()

    def load_plugins() -> None:
        if os.getpid() != main or not CONNECTIONS.exists():
            return
        connections = set(CONNECTIONS.read_text(encoding="utf-8").split())
        CONNECTIONS.unlink()
        for loader, names in ((connection_loader, connections), (action_loader, ACTIONS), (lookup_loader, LOOKUPS)):
            for name in names:
                loader.get(name, class_only=True)

    # A garbage collection in a worker would scan, and thereby copy, everything it has inherited (see gc.freeze in Python's documentation).
    os.register_at_fork(before=load_plugins, after_in_child=gc.freeze)


def request_plugin_preload(action: Any) -> None:
    """Ask the main process to load an action's connection plugin, and the collection's plugins, before it starts the next worker."""
    with CONNECTIONS.open("a", encoding="utf-8") as stream:
        print(action._play_context.connection, file=stream)
