# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of an upgrade until new data stands on each host. Each can be killed at any line and be asked for again."""

from __future__ import annotations

import os
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ...files.rights import rights_of
from ...refusal import Refusal
from . import data_transfer, planning, steps
from .host import Host, standing
from .server import SHUT_DOWN, make_cluster


def prepare(host: Host, plan: Mapping[str, Any], *, lead: bool) -> None:
    """Shorten the stop: an empty new cluster on the primary, which has a plan, and a checkpoint everywhere. Raises Refusal, OSError."""
    begun = {
        "old": str(host.old.version),
        "new": str(host.new.version),
        "reached": steps.PLANNED,
        "primary": lead,
        "kept": host.old.data_dir,
    }
    host.state = {}
    host.save(**begun, **plan)
    make_folder(host)
    if lead:
        _make_new(host)
    host.old.ask("CHECKPOINT")
    host.save(reached=steps.PREPARED)


def make_folder(host: Host) -> None:
    """Make the folder around the new data, where Patroni will make its own as well. Raises Refusal, OSError."""
    folder = os.path.dirname(host.new.data_dir)
    if not os.path.isdir(folder):
        with rights_of(standing(folder)):
            os.makedirs(folder, mode=0o755)


def _make_new(host: Host) -> None:
    host.remove_new()
    make_cluster(host.old.control(), host.new, host.state["base"])


def stop(host: Host, position: str, patience: float, *, disable: bool = False) -> None:
    """Stop the old server, beside which no Patroni runs. Raises Refusal, OSError.

    position: of the primary's last checkpoint, up to which a replica receives WAL first, for patience seconds.
    disable: whether Patroni is meanwhile kept from starting at boot, when it would bring the old cluster up.
    """
    with ThreadPoolExecutor() as workers:
        disabled = workers.submit(host.systemctl, "disable") if disable else None
        if position and host.old.runs():
            host.old.wait_replayed(position, patience)
        host.old.stop()
        if disabled:
            disabled.result()
    control = host.old.control()
    if control["Database cluster state"] not in SHUT_DOWN:
        raise Refusal(
            f"{host.old.data_dir} was not shut down cleanly", "Go back with upgrade_action=back, then begin anew"
        )
    last = control["Latest checkpoint location"]
    # The only sign of a replica that has not received everything: what is built of its files would differ without an error.
    late = bool(position) and last != position
    host.save(reached=steps.STOPPED, late=late, position=last, old_system=control["Database system identifier"])


def upgrade(host: Host, jobs: int) -> None:
    """Upgrade the primary's data, and pack what replicas need of it. Raises Refusal with what pg_upgrade says, OSError."""
    with host.work() as work:
        if host.state.get("begun"):
            # A killed pg_upgrade leaves servers, another name for the old control file, and half a new cluster.
            if host.new.exists:
                host.new.stop()
            host.restore_control()
            host.old.settle(work)
            _make_new(host)
        host.save(begun=True)
        host.old_wal_aside()
        planning.run_upgrade(host.old, host.new, host.state["carried"], work, jobs)
    host.place_new_wal()
    host.sync()
    control = host.new.control()
    data_transfer.pack(
        host.old.data_dir, host.new.data_dir, control["Latest checkpoint's REDO WAL file"], host.places.archive
    )
    host.save(reached=steps.READY, system=control["Database system identifier"], shares=True)


def link(host: Host) -> None:
    """Make a replica's new data of its own old files and what the primary has packed. Raises OSError.

    Where that can't be, Patroni copies the primary later.
    """
    host.old_wal_aside()
    host.remove_new()
    if host.state["late"]:
        host.save(reached=steps.READY, shares=False)
        return
    try:
        data_transfer.build(host.places.archive, host.old.data_dir, host.new.data_dir)
    except Refusal as error:
        host.save(reached=steps.READY, shares=False, late=True, reason=str(error))
        return
    host.place_new_wal()
    host.sync()
    host.save(reached=steps.READY, shares=True)
