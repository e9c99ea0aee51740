# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage a running local server's settings, and track the files it has loaded, which Valkey does not report."""

from __future__ import annotations

import hashlib
import json
import os
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...errors import OperationError
from ...host.files.content import read_text, replace_file
from ..topology import parse_pairs
from .config import parse_acl_rules, parse_immutable_error, parse_version
from .socket_client import SocketClient

# File timestamps come from a coarse clock that can lag by up to 10 ms (CONFIG_HZ=100).
CLOCK_RESOLUTION = 0.05
# Valkey 8.0.1 on Debian 12 crashed during an ACL change, so versions before this one are updated one user at a time.
LOADS_USERS_SINCE = (8, 1)


@dataclass
class LoadedConfigRecord:
    """The recorded state of a server, valid for the lifetime of its process.

    removed: settings removed from the file since startup. files: digests of the loaded files, by path.
    acl: digest of its ACL after the last load.
    """

    run_id: str
    removed: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)
    acl: str = ""


def read_config_record(path: str, run_id: str) -> LoadedConfigRecord:
    """Return the recorded state, or an empty state if the server has restarted since."""
    try:
        with open(path, encoding="utf-8") as stream:
            state = LoadedConfigRecord(**json.load(stream))
    except FileNotFoundError:
        return LoadedConfigRecord(run_id)
    return state if state.run_id == run_id else LoadedConfigRecord(run_id)


def hash_content(text: str | bytes) -> str:
    """Return the SHA-256 hex digest of the text."""
    return hashlib.sha256(text if isinstance(text, bytes) else text.encode()).hexdigest()


def read_process_start_time(pid: int) -> float:
    """Return a process's start time as a Unix timestamp (proc(5): stat field 22, in clock ticks since boot)."""
    ticks = int(read_text(f"/proc/{pid}/stat").rpartition(")")[2].split()[19])
    return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")


def is_executable_replaced(pid: int) -> bool:
    """Return whether a process's executable was deleted or replaced, for example by an upgrade (proc(5): exe)."""
    return os.readlink(f"/proc/{pid}/exe").endswith(" (deleted)")


class LiveServer:
    """A running local server and its recorded state."""

    def __init__(self, port: int, socket: str, run_dir: str, username: str, passwords: Sequence[str]) -> None:
        """Connect and log in.

        socket: path to the Unix socket. run_dir: the state directory. passwords: tried in order.
        Raises ConnectionRefusedError if the server is not listening, and OperationError if authentication fails.
        """
        self.where = f"valkey {port}"
        self._client = SocketClient(socket)
        try:
            self._client.login(username, passwords)
        except OperationError as error:
            remedy = "Add the server's current password to valkey_previous_passwords."
            raise OperationError(f"{self.where}: user {username} cannot log in ({error})", remedy) from error
        self._state_path = os.path.join(run_dir, f"{port}.json")
        self.info = info = self._client.query_info("default")
        self.version = info["valkey_version"]
        self.recorded = read_config_record(self._state_path, info["run_id"])
        pid = self._client.query_pid()
        self._started = read_process_start_time(pid)
        self.outdated = is_executable_replaced(pid)

    def query_settings(self, names: Iterable[str]) -> dict[str, str]:
        """Return all settings, including any hidden ones listed in names, which must be queried explicitly."""
        live = parse_pairs(self._client.run_command("CONFIG", "GET", "*"))
        for name in names:
            if name not in live:
                live.update(parse_pairs(self._client.run_command("CONFIG", "GET", name)))
        return live

    def has_loaded_file(self, path: str, content: str | bytes) -> bool:
        """Return whether the process has loaded a file with this content.

        An untracked file counts as loaded if its content matches and it was last modified before the process started.
        """
        known = self.recorded.files.get(path)
        if known is not None:
            return known == hash_content(content)
        try:
            with open(path, "rb") as stream:
                on_disk = stream.read()
                changed_at = os.fstat(stream.fileno()).st_mtime
        except FileNotFoundError:
            return False
        return hash_content(on_disk) == hash_content(content) and changed_at < self._started - CLOCK_RESOLUTION

    def hash_active_acl(self) -> str:
        """Return the digest of the server's active ACL."""
        return hash_content("\n".join(self._client.run_command("ACL", "LIST")))

    def load_acl(self, text: str) -> bool:
        """Apply the ACL file, whose content is text, and return whether any user changed.

        Raises OperationError on failure, leaving the previous ACL in effect.
        """
        before = self._client.run_command("ACL", "LIST")
        if parse_version(self.version) >= LOADS_USERS_SINCE:
            self._client.run_command("ACL", "LOAD")
        else:
            self._replace_acl_users(parse_acl_rules(text), parse_acl_rules("\n".join(before)))
        return self._client.run_command("ACL", "LIST") != before

    def _replace_acl_users(self, requested: Mapping[str, Sequence[str]], known: Mapping[str, Sequence[str]]) -> None:
        """Update each user atomically so that no client is rejected, then delete obsolete users."""
        done = []
        try:
            for name, rules in requested.items():
                self._client.run_command("ACL", "SETUSER", name, "reset", *rules)
                done.append(name)
        except OperationError:
            for name in done:
                self._client.run_command(
                    "ACL", *(("SETUSER", name, "reset", *known[name]) if name in known else ("DELUSER", name))
                )
            raise
        for name in known.keys() - requested.keys() - {"default"}:
            self._client.run_command("ACL", "DELUSER", name)

    def apply_mutable_settings(self, settings: Mapping[str, str]) -> list[str]:
        """Apply settings atomically, and return the names of those that require a restart. Raises OperationError."""
        immutable: list[str] = []
        while wanted := {name: value for name, value in settings.items() if name not in immutable}:
            try:
                self._client.run_command("CONFIG", "SET", *(word for pair in wanted.items() for word in pair))
                break
            except OperationError as error:
                name = parse_immutable_error(str(error))
                if name not in wanted:
                    raise OperationError(
                        f"{self.where}: {error}", "The server's settings were not changed. Correct the value."
                    ) from error
                immutable.append(name)
        return immutable

    def save_config_record(self) -> None:
        """Save the recorded state atomically."""
        text = json.dumps(vars(self.recorded), sort_keys=True)
        if read_text(self._state_path) != text:
            os.makedirs(os.path.dirname(self._state_path), mode=0o700, exist_ok=True)
            replace_file(self._state_path, text, mode=0o600)

    def close(self) -> None:
        """Close the connection."""
        self._client.close()
