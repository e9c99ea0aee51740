# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Load in Ansible's main process what its workers would otherwise load again for every task and host."""

from __future__ import annotations

import contextlib
import gc
import os

from ansible.plugins.loader import action_loader, connection_loader, lookup_loader

from .run_state import STATE

# Lists the connection plugins in use. Only workers know them, and Ansible preloads none that has a fully qualified name.
CONNECTIONS = STATE / "holdfast-connections"
ACTIONS = ("holdfast.persistence._module", "holdfast.persistence._progress")
LOOKUPS = ("holdfast.persistence._decide", "holdfast.persistence._reveal", "holdfast.persistence.secret")


def install_hooks() -> None:
    """Preload the collection's plugins, and later the reported connection plugins. Call this once, in the main process."""
    main = os.getpid()

    def load_connections() -> None:
        if os.getpid() == main:
            with contextlib.suppress(FileNotFoundError):
                names = set(CONNECTIONS.read_text(encoding="utf-8").split())
                CONNECTIONS.unlink()
                for name in names:
                    connection_loader.get(name, class_only=True)

    for loader, names in ((action_loader, ACTIONS), (lookup_loader, LOOKUPS)):
        for name in names:
            loader.get(name, class_only=True)
    # A garbage collection in a worker would scan, and thereby copy, everything it has inherited (see gc.freeze in Python's documentation).
    os.register_at_fork(before=load_connections, after_in_child=gc.freeze)


def report_connection(name: str) -> None:
    """Ask the main process to load a connection plugin before it starts the next worker."""
    with CONNECTIONS.open("a", encoding="utf-8") as stream:
        print(name, file=stream)
