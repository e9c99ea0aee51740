# SPDX-License-Identifier: Apache-2.0
"""Write a heartbeat to every repository while this host's PostgreSQL is a primary that archives WAL. See pgbackrest/heartbeat.py."""

from __future__ import annotations

import functools
import os
from collections.abc import Mapping, Sequence
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.content import read_text
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import tick_at_fixed_rate
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.command import run_program
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import heartbeat

SETTINGS = "/etc/holdfast/pgbackrest-heartbeat.json"


def is_archiving_primary(settings: Mapping[str, Any]) -> bool:
    """Return whether the local server is a running primary that archives WAL. This needs no connection slot."""
    data = settings["data_dir"]
    is_primary = os.path.exists(settings["socket"]) and not os.path.exists(f"{data}/standby.signal")
    return is_primary and "archive-push" in read_text(f"{data}/postgresql.conf")


def run_pgbackrest(stanza: str, arguments: Sequence[str]) -> str:
    """Run pgBackRest and return its output. Raises OperationError."""
    # An unreachable repository must not delay the others' heartbeats for long.
    return run_program(["pgbackrest", f"--stanza={stanza}", *arguments], seconds=heartbeat.INTERVAL_SECONDS)


def main() -> int:
    """Run until terminated."""
    settings = read_json(SETTINGS)
    run, was_failing = functools.partial(run_pgbackrest, settings["stanza"]), False
    for _cycle in tick_at_fixed_rate(heartbeat.INTERVAL_SECONDS):
        try:
            if is_archiving_primary(settings):
                heartbeat.write_heartbeat(run, settings["stanza"], settings["repositories"], settings["address"])
            was_failing = False
        except (OperationError, OSError) as error:
            if not was_failing:
                print(f"cannot write the heartbeat: {error}", flush=True)
            was_failing = True
    return 0
