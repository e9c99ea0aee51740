# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A host's old and new data directories and upgrade state."""

from __future__ import annotations

import contextlib
import json
import os
import pwd
import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ..host.files.content import create_directories, read_text, replace_file
from ..host.files.privileges import run_as_directory_owner
from ..host.progress.command import run_program
from ..postgresql import wal_directory
from . import prerequisites, stages
from .server import PostgresServer, create_temporary_directory

# Matches table synchronization slots (ReplicationSlotNameForTablesync in replication/logical/tablesync.c).
_TABLE_SYNC_SLOT = re.compile(r"pg_\d+_sync_\d+_\d+$")
# Kept in the copy's data directory until Patroni takes over.
COPY_LOG = "copy.log"
CONTROL_FILE = os.path.join("global", "pg_control")


@dataclass(frozen=True)
class UpgradePaths:
    """The root-owned directory for state and transferred files, the separate WAL directory, if any, and Patroni's configuration."""

    directory: str
    wal_dir: str
    patroni_config: str

    @property
    def state_file(self) -> str:
        """The upgrade state file."""
        return os.path.join(self.directory, "state.json")

    @property
    def catalog_archive(self) -> str:
        """The catalog archive sent to replicas."""
        return os.path.join(self.directory, "catalogs.tar.gz")

    @property
    def new_patroni_config(self) -> str:
        """Patroni's configuration for the new version."""
        return os.path.join(self.directory, "config.yml")

    @property
    def old_patroni_config(self) -> str:
        """Patroni's configuration for the old version."""
        return os.path.join(self.directory, "config.before.yml")

    @property
    def final_changes_file(self) -> str:
        """The file of changes to apply to the copy after the old server stops."""
        return os.path.join(self.directory, "takeover.json")

    def read_state(self) -> dict[str, Any]:
        """Return the state, or an empty dict if no upgrade has started. Raises OSError."""
        text = read_text(self.state_file)
        return json.loads(text) if text else {}


class UpgradeHost:
    """A host being upgraded. Records the stages from stages.py as the steps complete them.

    unit is the Patroni systemd unit, or empty if there is none. jobs is the number of tables or databases to process in parallel.
    """

    def __init__(self, paths: UpgradePaths, old: PostgresServer, new: PostgresServer, unit: str, jobs: int) -> None:
        self.paths, self.old, self.new, self.jobs = paths, old, new, jobs
        self._unit = unit
        self.state = paths.read_state()

    def run_systemctl(self, *words: str) -> None:
        """Run systemctl on the Patroni unit. Raises OperationError."""
        if self._unit:
            run_program(["systemctl", *words, self._unit], what=f"systemctl {words[0]} {self._unit}")

    def start_detached_server(self, server: PostgresServer, settings: Mapping[str, str], log: str) -> None:
        """Start a low-priority server that outlives this process and the login session. Raises OperationError."""
        if not self._unit:
            server.start(settings, log)
            return
        unit = [
            "--collect",
            "--quiet",
            "--service-type=forking",
            "--description=PostgreSQL logical upgrade target",
        ]
        limits = [
            f"--uid={server.user}",
            f"--property=PIDFile={server.data_dir}/postmaster.pid",
            "--property=CPUWeight=20",
            "--property=IOWeight=20",
        ]
        run_program(
            ["systemd-run", *unit, *limits, "--setenv=LC_ALL=C.UTF-8", "--", *server.build_start_command(settings, log)]
        )

    def save_state(self, **changes: Any) -> None:
        """Update and persist the upgrade state. Raises OSError."""
        self.state = {**self.state, **changes}
        create_directories(self.paths.directory, 0o700)
        replace_file(self.paths.state_file, json.dumps(self.state, indent=1), mode=0o600)

    def find_blockers(self, copy_bytes: int = 0) -> list[str]:
        """Return the upgrade blockers that can be detected without a running server. Raises OSError.

        copy_bytes is the space needed for a logical copy in bytes, or 0 for an in-place upgrade.
        """
        old, new = self.old.data_dir, self.new.data_dir
        if stages.is_upgrading(self.state) or old == new:
            return []
        is_recorded = stages.has_upgrade_record(self.state)
        if is_recorded and stages.is_logical_upgrade(self.state) and not copy_bytes:
            return [
                f"{new} contains data from a logical replication upgrade. To remove it, run the playbook with upgrade_action=rollback"
            ]
        if not is_recorded and os.path.exists(self.state.get("kept", "")):
            return [
                f"{self.state['kept']} contains data from before the last upgrade. Delete it with upgrade_action=cleanup first"
            ]
        if not self.old.has_data_directory:
            return [f"{old} contains no data. Run site.yml first"]
        found = []
        if not is_recorded and os.path.exists(new) and os.listdir(new):
            found.append(f"{new} contains unrelated data. Move or rename the directory")
        wal = wal_directory.read_link_target(old)
        if wal and not wal_directory.is_wal_dir_or_copy(wal, self.paths.wal_dir):
            found.append(f"pg_wal in {old} points to {wal}. Set patroni_wal_dir to match")
        parent = find_existing_parent(new)
        if not copy_bytes and (os.path.ismount(old) or os.stat(old).st_dev != os.stat(parent).st_dev):
            found.append(
                f"{old} and {new} are on different file systems, so hard links cannot be used. Place them on the same file system"
            )
        free = shutil.disk_usage(parent).free
        needed = copy_bytes or prerequisites.estimate_disk_space(len(os.listdir(os.path.join(old, "base"))))
        # An existing copy already occupies part of the required space.
        if free < needed and not (copy_bytes and is_recorded):
            found.append(
                f"{parent} has {free >> 20} MiB free, but the upgrade needs {needed >> 20} MiB. Free up disk space"
            )
        return found

    def remove_new_data(self) -> None:
        """Delete new data, which no client has written to. Raises OperationError, OSError."""
        for path in (self.new.data_dir, f"{self.new.data_dir}.half"):
            if os.path.exists(path):
                wal_directory.remove_data_and_wal(path, self.paths.wal_dir)

    def restore_old_pg_control(self) -> None:
        """Restore the name of the old control file so that the old server can start. Raises OSError."""
        path = os.path.join(self.old.data_dir, CONTROL_FILE)
        with run_as_directory_owner(self.old.data_dir):
            if os.path.exists(f"{path}.old"):
                os.replace(f"{path}.old", path)

    def disable_old_pg_control(self) -> None:
        """Rename the old control file so that no server starts on files shared with the new version. Raises OSError."""
        path = os.path.join(self.old.data_dir, CONTROL_FILE)
        with run_as_directory_owner(self.old.data_dir):
            if os.path.exists(path):
                os.replace(path, f"{path}.old")

    def remove_upgrade_slots(self) -> None:
        """Delete the copy's slots from the old data, since they prevent startup with a lower wal_level. Raises OSError."""
        slots = os.path.join(self.old.data_dir, "pg_replslot")
        with run_as_directory_owner(self.old.data_dir):
            for name in os.listdir(slots):
                if name.startswith(f"{stages.COPY_NAME}_") or _TABLE_SYNC_SLOT.match(name):
                    shutil.rmtree(os.path.join(slots, name))

    def move_old_wal_aside(self) -> None:
        """Move the old WAL out of the separate WAL directory, if one is configured. Raises OperationError, OSError."""
        wal_directory.move_wal_directory(
            self.old.data_dir, f"{self.paths.wal_dir}.{self.old.version}", self.paths.wal_dir
        )

    def restore_old_wal(self) -> None:
        """Move the old WAL back to its original location. Raises OperationError, OSError."""
        wal_directory.move_wal_directory(self.old.data_dir, self.paths.wal_dir, self.paths.wal_dir)

    def stop_target_and_move_wal(self) -> None:
        """Stop the copy and move its WAL to the location used by the stopped old server. Raises OperationError, OSError."""
        if self.new.has_data_directory:
            self.new.stop()
        with run_as_directory_owner(self.new.data_dir), contextlib.suppress(FileNotFoundError):
            os.unlink(os.path.join(self.new.data_dir, COPY_LOG))
        self.move_old_wal_aside()
        wal_directory.move_wal_directory(self.new.data_dir, self.paths.wal_dir, self.paths.wal_dir)

    def move_new_wal(self, suffix: str = "") -> None:
        """Move the new WAL to the separate WAL directory, if one is configured, or next to it. Raises OperationError, OSError."""
        if self.paths.wal_dir:
            user = pwd.getpwnam(self.new.user)
            wal_directory.create_wal_directory(self.new.data_dir, self.paths.wal_dir + suffix, user.pw_uid, user.pw_gid)

    def fsync_new_data(self) -> None:
        """Flush the new data to disk. Raises OperationError."""
        self.new.run_as_server_user(
            "/usr/bin/sync", "--file-system", self.new.data_dir, *filter(None, [self.paths.wal_dir])
        )

    def open_temp_directory(self) -> contextlib.AbstractContextManager[str]:
        """Provide an empty temporary directory accessible only to the server user. Raises OperationError, OSError."""
        return create_temporary_directory(f"{self.old.data_dir}.work")


def find_existing_parent(path: str) -> str:
    """Return the nearest existing ancestor directory of a path."""
    directory = os.path.dirname(path)
    return directory if os.path.isdir(directory) else find_existing_parent(directory)
