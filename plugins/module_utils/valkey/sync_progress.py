# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read how far servers have come in saving, transferring and loading their data, which takes as long as its size requires."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

from .connection import ClientPool, Endpoint, ValkeyError
from .topology import parse_info

# INFO has these only during the respective phase. A server also answers it while it is loading.
REPLICA_COUNTERS = ("master_sync_read_bytes", "loading_loaded_bytes")
SAVE_COUNTER = "current_save_keys_processed"


def read_sync_progress(clients: ClientPool, endpoints: Iterable[Endpoint]) -> dict[tuple[Endpoint, str], int]:
    """Return the counters of the servers that respond, for a ProgressDeadline."""
    counters = {}
    for endpoint in endpoints:
        with contextlib.suppress(ValkeyError):
            info = parse_info(clients.broadcast([endpoint], "INFO", "persistence", "replication")[endpoint])
            is_awaited = any("state=wait_bgsave" in value or "state=bg_transfer" in value for value in info.values())
            for name in (*REPLICA_COUNTERS, *([SAVE_COUNTER] if is_awaited else [])):
                if name in info:
                    counters[endpoint, name] = int(info[name])
    return counters
