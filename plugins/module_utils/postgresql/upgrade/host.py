# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""One host of an upgrade: its two data directories, and the note of how far it is."""

from __future__ import annotations

import contextlib
import json
import os
import pwd
import re
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ...files.content import make_folders, read_text, replace_file
from ...files.rights import rights_of
from ...pgbackrest import wal_place
from ...progress.command import run_program
from . import prerequisites, steps
from .server import Server, empty_folder

# The slot of a table that is on its way to a subscriber (ReplicationSlotNameForTablesync in replication/logical/tablesync.c).
_OF_TABLE = re.compile(r"pg_\d+_sync_\d+_\d+$")
# In the data of a copy, until Patroni has it.
COPY_LOG = "copy.log"
CONTROL = os.path.join("global", "pg_control")


@dataclass(frozen=True)
class Places:
    """folder: root's own, for the state and what goes to other hosts; wal_dir: folder of the WAL where that is elsewhere."""

    folder: str
    wal_dir: str

    @property
    def state(self) -> str:
        """The file that says how far the upgrade is."""
        return os.path.join(self.folder, "state.json")

    @property
    def archive(self) -> str:
        """What replicas get of the new data."""
        return os.path.join(self.folder, "catalogs.tar.gz")

    @property
    def coming(self) -> str:
        """Patroni's configuration for the new version."""
        return os.path.join(self.folder, "config.yml")

    @property
    def former(self) -> str:
        """Patroni's configuration for the old version."""
        return os.path.join(self.folder, "config.before.yml")

    @property
    def takeover(self) -> str:
        """What a copy lacks when the old server stops."""
        return os.path.join(self.folder, "takeover.json")

    def read(self) -> dict[str, Any]:
        """Return the state, nothing where no upgrade has begun. Raises OSError."""
        text = read_text(self.state)
        return json.loads(text) if text else {}


class Host:
    """Steps of steps.py are written down here; the functions of stopping.py and turning.py take them.

    unit: Patroni's, empty where none runs.
    """

    def __init__(self, places: Places, old: Server, new: Server, unit: str) -> None:
        self.places, self.old, self.new = places, old, new
        self._unit = unit
        self.state = places.read()

    def systemctl(self, *words: str) -> None:
        """Tell systemd something about Patroni. Raises Refusal."""
        if self._unit:
            run_program(["systemctl", *words, self._unit], what=f"systemctl {words[0]} {self._unit}")

    def run_apart(self, server: Server, settings: Mapping[str, str], log: str) -> None:
        """Start a server that outlives this process and the session of whoever runs it, and leaves others their time. Raises Refusal."""
        if not self._unit:
            server.start(settings, log)
            return
        unit = [
            "--collect",
            "--quiet",
            "--service-type=forking",
            "--description=PostgreSQL's next version, as a copy that follows",
        ]
        limits = [
            f"--uid={server.user}",
            f"--property=PIDFile={server.data_dir}/postmaster.pid",
            "--property=CPUWeight=20",
            "--property=IOWeight=20",
        ]
        run_program(["systemd-run", *unit, *limits, "--setenv=LC_ALL=C.UTF-8", "--", *server.starting(settings, log)])

    def save(self, **changes: Any) -> None:
        """Write down how far the upgrade is. Raises OSError."""
        self.state = {**self.state, **changes}
        make_folders(self.places.folder, 0o700)
        replace_file(self.places.state, json.dumps(self.state, indent=1), mode=0o600)

    def obstacles(self, copy: int = 0) -> list[str]:
        """Return what prevents an upgrade here that can be seen without a server. Raises OSError.

        copy: bytes that a copy of the data takes, 0 where both versions share the files.
        """
        old, new = self.old.data_dir, self.new.data_dir
        if steps.is_under_way(self.state) or old == new:
            return []
        noted = steps.is_noted(self.state)
        if noted and steps.is_copy(self.state) and not copy:
            return [f"{new} is a copy that follows by logical replication: take it away with upgrade_action=back first"]
        if not noted and os.path.exists(self.state.get("kept", "")):
            return [
                f"{self.state['kept']} is the data from before the last upgrade: delete it with upgrade_action=cleanup first"
            ]
        if not self.old.exists:
            return [f"{old} holds no data: run site.yml first"]
        found = []
        if not noted and os.path.exists(new) and os.listdir(new):
            found.append(f"{new} holds other data: move it away")
        wal = wal_place.target(old)
        if wal and not wal_place.is_own_wal(wal, self.places.wal_dir):
            found.append(f"pg_wal in {old} leads to {wal}: let patroni_wal_dir lead there")
        above = standing(new)
        if not copy and (os.path.ismount(old) or os.stat(old).st_dev != os.stat(above).st_dev):
            found.append(f"{old} and {new} are on different file systems, which can't share files: mount one for both")
        free = shutil.disk_usage(above).free
        needed = copy or prerequisites.room_needed(len(os.listdir(os.path.join(old, "base"))))
        # A copy that was begun has some of its room already.
        if free < needed and not (copy and noted):
            found.append(f"{above} has {free >> 20} MiB free, the upgrade needs {needed >> 20} MiB: free space there")
        return found

    def remove_new(self) -> None:
        """Delete new data, which no client has written to. Raises Refusal, OSError."""
        for path in (self.new.data_dir, f"{self.new.data_dir}.half"):
            if os.path.exists(path):
                wal_place.remove(path, self.places.wal_dir)

    def restore_control(self) -> None:
        """Give the old control file its name again: without it no server starts there. Raises OSError."""
        path = os.path.join(self.old.data_dir, CONTROL)
        with rights_of(self.old.data_dir):
            if os.path.exists(f"{path}.old"):
                os.replace(f"{path}.old", path)

    def hide_control(self) -> None:
        """Keep servers from starting on old data whose files the new version writes to. Raises OSError."""
        path = os.path.join(self.old.data_dir, CONTROL)
        with rights_of(self.old.data_dir):
            if os.path.exists(path):
                os.replace(path, f"{path}.old")

    def forget_copy(self) -> None:
        """Delete the slots of a copy from the old data, with which no server of a lower wal_level starts. Raises OSError."""
        slots = os.path.join(self.old.data_dir, "pg_replslot")
        with rights_of(self.old.data_dir):
            for name in os.listdir(slots):
                if name.startswith(f"{steps.COPY}_") or _OF_TABLE.match(name):
                    shutil.rmtree(os.path.join(slots, name))

    def old_wal_aside(self) -> None:
        """Free the place of the WAL for the new data, where that is elsewhere. Raises Refusal, OSError."""
        wal_place.move(self.old.data_dir, f"{self.places.wal_dir}.{self.old.version}", self.places.wal_dir)

    def old_wal_back(self) -> None:
        """Give the old data's WAL its place again. Raises Refusal, OSError."""
        wal_place.move(self.old.data_dir, self.places.wal_dir, self.places.wal_dir)

    def take_place(self) -> None:
        """Stop the server of a copy, and let its WAL take the place of the old server's, which has stopped. Raises Refusal, OSError."""
        if self.new.exists:
            self.new.stop()
        with rights_of(self.new.data_dir), contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(self.new.data_dir, COPY_LOG))
        self.old_wal_aside()
        wal_place.move(self.new.data_dir, self.places.wal_dir, self.places.wal_dir)

    def place_new_wal(self) -> None:
        """Let the new data's WAL lie where that is declared. Raises Refusal, OSError."""
        if self.places.wal_dir:
            user = pwd.getpwnam(self.new.user)
            wal_place.place(self.new.data_dir, self.places.wal_dir, user.pw_uid, user.pw_gid)

    def sync(self) -> None:
        """Have the new data on disk. Raises Refusal."""
        self.new.run("/usr/bin/sync", "--file-system", self.new.data_dir, *filter(None, [self.places.wal_dir]))

    @contextlib.contextmanager
    def work(self) -> Iterator[str]:
        """Give an empty folder for the block, which only the server's user enters. Raises Refusal, OSError."""
        folder = f"{self.old.data_dir}.work"
        empty_folder(folder)
        try:
            yield folder
        finally:
            with rights_of(os.path.dirname(folder)):
                shutil.rmtree(folder)


def standing(path: str) -> str:
    """Return the nearest folder above a path that exists."""
    folder = os.path.dirname(path)
    return folder if os.path.isdir(folder) else standing(folder)
