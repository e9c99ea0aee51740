# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copy's servers: an empty cluster on the primary's host, and standbys of it that get everything as WAL.

They run beside Patroni's at a port of their own, and end with the host; the next run starts them again.
"""

from __future__ import annotations

import os
import pwd
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from ansible.module_utils.common.yaml import yaml_load

from ....files.content import read_text, replace_file
from ....files.rights import rights_of
from ....pgbackrest import wal_place
from ....refusal import Refusal
from .. import prerequisites, steps
from ..host import COPY_LOG, Host
from ..server import make_cluster
from ..stopping import make_folder
from . import queries, settings
from .schema import carry_roles
from .traces import Traces

# How long a standby may take to stream from a primary that has its WAL.
STREAM_SECONDS = 15
POLL_SECONDS = 0.1


@dataclass(frozen=True)
class Source:
    """The primary of the copy: its address, its port now, the one that it will have, and its system identifier."""

    host: str
    beside: int
    port: int
    system: str


class Beside:
    """The copy's server on one host. port: until it takes the old one's."""

    def __init__(self, host: Host, port: int) -> None:
        self.host = host
        self.server = replace(host.new, port=port)
        self.member: Mapping[str, Any] = yaml_load(read_text(host.places.coming)) or {}

    @property
    def log(self) -> str:
        """What the server says."""
        return os.path.join(self.server.data_dir, COPY_LOG)

    def errors(self) -> list[str]:
        """Return what the server has found wrong, the last at the end. Raises OSError."""
        with rights_of(self.server.data_dir):
            return prerequisites.said(read_text(self.log))

    @property
    def settings(self) -> dict[str, str]:
        """The server's settings."""
        return settings.running(self.host.state, self.member, self.server.version)

    def run(self) -> bool:
        """Let the server run; return whether it did already. Raises Refusal."""
        if self.server.runs():
            return True
        self.host.run_apart(self.server, self.settings, self.log)
        return False

    def make(self, plan: Mapping[str, Any], source: Source | None) -> bool:
        """Let an empty copy run here, or with source a standby of the copy there; return whether something was done.

        plan: what planning.py returned. A copy that stands already stays as it is. Raises Refusal, OSError.
        """
        if self._stands(source):
            ran = self.run()
            if source is None or self._streams():
                return not ran
        self._clear(plan, primary=source is None)
        if source is None:
            self._found()
        else:
            self._join(source)
        self._place_wal()
        self.run()
        if source is None:
            # Standbys log in as one of them.
            carry_roles(self.host.old, self.server)
        elif not self._streams():
            raise Refusal(
                f"the copy here does not follow {source.host}:{source.beside} after {STREAM_SECONDS} s",
                f"{self.log} says why",
            )
        # Whatever was killed before begins anew.
        self.host.save(system=self.server.control()["Database system identifier"])
        return True

    def _stands(self, source: Source | None) -> bool:
        """Return whether the data here is what is asked for."""
        state = self.host.state
        noted = steps.is_copy(state) and steps.is_noted(state) and self.host.new.exists
        system = source.system if source else state.get("system")
        return noted and state["primary"] == (source is None) and bool(system) and state.get("system") == system

    def _clear(self, plan: Mapping[str, Any], *, primary: bool) -> None:
        """Begin anew. Raises Refusal, OSError."""
        host = self.host
        if host.new.exists:
            host.new.stop()
        if steps.is_copy(host.state):
            # Of a copy that was here when this host led.
            Traces(host.old, host.state.get("system", "")).drop_slots()
        host.remove_new()
        host.state = {}
        needed = {name: plan[name] for name in ("carried", "base", "databases", "tables")}
        host.save(
            old=str(host.old.version), new=str(host.new.version), way=steps.LOGICAL, reached=steps.PLANNED, primary=primary,
            kept=host.old.data_dir, shares=False, **needed,
        )  # fmt: skip
        make_folder(host)

    def _found(self) -> None:
        """Make an empty cluster like the old one, with checksums. Raises Refusal, OSError."""
        means = self.host.old.read(queries.MEANS)
        options = settings.locale(means["template"], means["encoding"])
        make_cluster(self.host.old.control(), self.host.new, self.host.state["base"], *options, "--data-checksums")
        path = os.path.join(self.host.new.data_dir, "pg_hba.conf")
        with rights_of(self.host.new.data_dir):
            replace_file(path, "\n".join([*settings.rules(self.member), ""]), mode=0o600)

    def _join(self, source: Source) -> None:
        """Copy the copy's primary, which has little yet. Raises Refusal."""
        where = settings.to_primary(self.member, source.host, (source.beside, source.port))
        login = self.member["postgresql"]["authentication"]["replication"]
        options = ["--write-recovery-conf", "--checkpoint=fast", "--wal-method=stream", "--progress"]
        self.server.run(
            "pg_basebackup", f"--pgdata={self.server.data_dir}", f"--dbname={where}", *options,
            environment={"PGPASSWORD": login.get("password", "")}, progress="Copying from the copy's primary",
        )  # fmt: skip

    def _place_wal(self) -> None:
        """Let WAL lie beside the old server's, where that is elsewhere. Raises Refusal, OSError."""
        if self.host.places.wal_dir:
            user = pwd.getpwnam(self.server.user)
            wal_place.place(
                self.server.data_dir, f"{self.host.places.wal_dir}.{self.server.version}", user.pw_uid, user.pw_gid
            )

    def _streams(self) -> bool:
        """Return whether a standby streams, as soon as it does."""
        deadline = time.monotonic() + STREAM_SECONDS
        while self.server.ask("SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'") != "1":
            if time.monotonic() >= deadline:
                return False
            time.sleep(POLL_SECONDS)
        return True
