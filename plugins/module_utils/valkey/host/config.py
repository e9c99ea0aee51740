# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse and render Valkey configuration files, and compare them with runtime settings. No I/O.

Settings are keyed by directive name. Values use the CONFIG SET format: arguments are separated by single spaces, and
repeated directives are concatenated.
"""

from __future__ import annotations

import difflib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...errors import OperationError

# Directives whose values accumulate when repeated (valkey.conf, 8.0 to 9.1).
REPEATABLE = frozenset({"client-output-buffer-limit", "save"})
# Directives that take several arguments (MULTI_ARG_CONFIG in config.c). For all others, a space is part of the value.
_SEVERAL_ARGUMENTS = REPEATABLE | {
    "bind", "latency-tracking-info-percentiles", "oom-score-adj-values", "rdma-bind", "replicaof", "shutdown-on-sigint",
    "shutdown-on-sigterm", "slaveof", "loadmodule", "rename-command",
}  # fmt: skip

# CONFIG SET rejects these as immutable or protected. Determined on 8.0.1, 8.1.1 and 9.1.2 by setting every parameter to its
# current value. parse_immutable_error detects any others at runtime.
REQUIRES_RESTART = frozenset(
    {
        "aclfile",
        "always-show-logo",
        "aof-rewrite-cpulist",
        "aof_rewrite_cpulist",
        "appenddirname",
        "appendfilename",
        "bgsave-cpulist",
        "bgsave_cpulist",
        "bio-cpulist",
        "bio_cpulist",
        "cluster-config-file",
        "cluster-databases",
        "cluster-enabled",
        "cluster-port",
        "daemonize",
        "databases",
        "dbfilename",
        "dir",
        "disable-thp",
        "enable-debug-command",
        "enable-module-command",
        "enable-protected-configs",
        "hash-seed",
        "io-threads-do-reads",
        "logfile",
        "mptcp",
        "pidfile",
        "rdbchecksum",
        "rdma-completion-vector",
        "rdma-rx-size",
        "repl-mptcp",
        "replicaof",
        "server-cpulist",
        "server_cpulist",
        "set-proc-title",
        "slaveof",
        "socket-mark-id",
        "supervised",
        "syslog-enabled",
        "syslog-facility",
        "syslog-ident",
        "tcp-backlog",
        "unixsocket",
        "unixsocketgroup",
        "unixsocketperm",
    }
)

# Settings that require a restart before the given version. Tested on 8.0.1 and 8.1.1 (immutable) and 9.1.2 (mutable).
REQUIRES_RESTART_BEFORE = {"io-threads": (9, 1)}

# The cluster bus listens on the client port plus this number (cluster-port left at 0).
BUS_PORT_OFFSET = 10000
HIGHEST_PORT = 65535 - BUS_PORT_OFFSET

MODE_CHANGE_REMEDY = "migrate using backup and restore, as described in docs/valkey_replication.md"

_UNITS = {"": 1, "b": 1, "k": 1000, "kb": 1 << 10, "m": 10**6, "mb": 1 << 20, "g": 10**9, "gb": 1 << 30}
_SIZE = re.compile(r"(\d+)([kmg]?b?)", re.IGNORECASE)
_HASH = re.compile(r"#[0-9a-f]{64}")
_ALL_EVENTS = "g$lshzxetd"
_SINCE = re.compile(r"\{since (\d+)\.(\d+):([^{}\n]*)\}")
_MEMORY_GRANULARITY = 16 << 20


@dataclass(frozen=True)
class SettingsPlan:
    """The changes needed to reconcile a running server with its configuration.

    live: settings to apply with CONFIG SET. restart: sorted names of the settings that require a restart.
    removed: sorted names of the settings that were removed from the configuration but may still be in effect.
    """

    live: Mapping[str, str]
    restart: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()


def parse_size(text: str) -> int | None:
    """Convert a valkey.conf size to bytes (1k = 1000, 1kb = 1024). Return None if the text is not a size."""
    match = _SIZE.fullmatch(text.strip())
    return int(match[1]) * _UNITS[match[2].lower()] if match else None


def parse_config(text: str, where: str = "configuration") -> dict[str, str]:
    """Parse a configuration file into a dict of settings.

    As in Valkey, later lines take precedence. Raises OperationError if a line cannot be tokenized.
    """
    settings: dict[str, str] = {}
    for number, line in enumerate(text.splitlines(), start=1):
        words = _split_directive(line, f"{where}, line {number}")
        if not words:
            continue
        name, value = words[0].lower(), " ".join(words[1:])
        if name in REPEATABLE and settings.get(name) and value:
            value = f"{settings[name]} {value}"
        settings[name] = value
    return settings


def detect_valkey_mode(settings: Mapping[str, str]) -> str:
    """Return the valkey_mode that corresponds to a server's settings."""
    return "cluster" if settings.get("cluster-enabled") == "yes" else "replication"


def _split_directive(line: str, where: str) -> list[str]:
    if line.lstrip().startswith("#"):
        return []
    try:
        return shlex.split(line)
    except ValueError as error:
        raise OperationError(
            f"{where}: cannot parse {line.strip()!r} ({error})", "Add the missing closing quote."
        ) from error


def render_setting(name: str, value: object) -> str:
    """Render a setting so that it overrides any earlier lines in the file.

    Booleans become yes or no, lists are joined with spaces, and None becomes an empty string.
    """
    text = _format_value(value)
    if name == "save":
        # save directives accumulate, so clear the earlier ones first.
        return f'save ""\nsave {text}' if text else 'save ""'
    words = _split_unquoted_words(text)
    is_list = name.lower() in _SEVERAL_ARGUMENTS or isinstance(value, (list, tuple))
    if " ".join(words) == text and (len(words) == 1 or (words and is_list)):
        return f"{name} {text}"
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'{name} "{escaped}"'


def _format_value(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, (list, tuple)):
        return " ".join(map(_format_value, value))
    return "" if value is None else str(value)


def _split_unquoted_words(text: str) -> list[str]:
    """Split a value into words, or return an empty list if it needs quoting."""
    return [] if re.search(r"[\"'\\#]|\s\s", text) else text.split()


def render_instance_config(template: str, port: int, settings: Mapping[str, object]) -> str:
    """Return the configuration of one instance.

    template: the configuration shared by all instances. settings: overrides, appended at the end.
    In both, {port} and {bus_port} are replaced with the instance's ports.
    """
    own = "".join(f"{render_setting(name, value)}\n" for name, value in settings.items())
    text = template.rstrip("\n") + "\n" + (f"\n# Settings of this host and instance\n{own}" if own else "")
    return text.replace("{port}", str(port)).replace("{bus_port}", str(port + BUS_PORT_OFFSET))


def parse_version(version: str) -> tuple[int, ...]:
    """Return the major and minor version numbers, or an empty tuple if the text contains none."""
    return tuple(int(number) for number in re.findall(r"\d+", version)[:2])


def expand_version_conditionals(text: str, version: str) -> str:
    """Expand version conditionals. {since 9.0:words} becomes `words` on 9.0 and later, and is removed otherwise."""
    numbers = parse_version(version)
    return _SINCE.sub(lambda match: match[3] if numbers >= (int(match[1]), int(match[2])) else "", text)


def parse_acl_rules(acl: str) -> dict[str, list[str]]:
    """Parse an ACL file or ACL LIST output into rules by username. Raises OperationError if a line is invalid."""
    users: dict[str, list[str]] = {}
    for number, line in enumerate(acl.splitlines(), 1):
        words = line.split()
        if not words:
            continue
        if len(words) < 2 or words[0] != "user" or words[1] in users:
            raise OperationError(f"ACL line {number} is invalid. Expected `user NAME RULES` with a unique name.")
        users[words[1]] = words[2:]
    return users


def check_distinct_paths(requested: Mapping[int, Mapping[str, str]]) -> None:
    """Raise OperationError if two instances share a data directory or socket. requested is keyed by port."""
    for name in ("dir", "unixsocket"):
        values = [settings[name] for settings in requested.values()]
        shared = sorted({value for value in values if values.count(value) > 1})
        if shared:
            raise OperationError(f"config: multiple instances use {name} {shared[0]}", "Include {port} in the path.")


def validate_ports(ports: Sequence[int]) -> None:
    """Raise OperationError if a client or cluster bus port is out of range or used twice."""
    for port in ports:
        if not 1024 <= port <= HIGHEST_PORT:
            raise OperationError(
                f"valkey_instances: port {port} is out of range", f"Choose a port from 1024 to {HIGHEST_PORT}."
            )
    taken = [*ports, *(port + BUS_PORT_OFFSET for port in ports)]
    twice = sorted({port for port in taken if taken.count(port) > 1})
    if twice:
        remedy = f"Assign a unique port to each instance. The cluster bus uses the client port + {BUS_PORT_OFFSET}."
        raise OperationError(f"valkey_instances: port {twice[0]} is used twice", remedy)


def allocate_maxmemory(total: int, fraction: float, fixed: Mapping[int, int | None]) -> dict[int, int]:
    """Return maxmemory in bytes by port.

    total: host memory in bytes. fraction: the share available to all instances combined.
    fixed: explicit maxmemory in bytes by port, or None for an equal share of the remainder.
    Raises OperationError if the instances exceed the host's memory, or an equal share would be less than 16 MiB.
    """
    demanded = sum(size for size in fixed.values() if size)
    budget = int(total * fraction)
    if demanded > total:
        problem = f"the combined maxmemory is {demanded} bytes, but the host has only {total}"
        raise OperationError(f"valkey_instances: {problem}", "Lower maxmemory, or move an instance to another host.")
    open_ports = [port for port, size in fixed.items() if size is None]
    part = (budget - demanded) // len(open_ports) // _MEMORY_GRANULARITY * _MEMORY_GRANULARITY if open_ports else 0
    if open_ports and part < _MEMORY_GRANULARITY:
        problem = f"only {max(budget - demanded, 0)} bytes are left for the {len(open_ports)} instances that do not set maxmemory"
        raise OperationError(
            f"valkey_memory_fraction: {problem}",
            "Increase valkey_memory_fraction, or lower maxmemory on the other instances.",
        )
    return {port: part if size is None else size for port, size in fixed.items()}


def is_same_setting_value(name: str, requested: str, live: str) -> bool:
    """Return whether two values of a setting are equivalent."""
    if name == "client-output-buffer-limit":
        return _parse_buffer_limits(requested).items() <= _parse_buffer_limits(live).items()
    if name == "cluster-config-file":
        # The unit passes the target of the link that valkey-yield creates.
        return live in (requested, f"cluster/{requested}")
    if name in ("primaryauth", "masterauth", "availability-zone"):
        # Free text, in which case and spaces matter.
        return requested == live
    if name == "notify-keyspace-events":
        return _parse_keyspace_events(requested) == _parse_keyspace_events(live)
    left, right = requested.split(), live.split()
    return len(left) == len(right) and all(_is_same_value_token(*pair) for pair in zip(left, right, strict=True))


def _is_same_value_token(requested: str, live: str) -> bool:
    if requested == live:
        return True
    sizes = parse_size(requested), parse_size(live)
    if None not in sizes:
        return sizes[0] == sizes[1]
    return "/" not in requested and requested.lower() == live.lower()


def _parse_buffer_limits(text: str) -> dict[str, tuple[int | str, ...]]:
    """Parse client-output-buffer-limit by client class. The server still reports the replica class as `slave`."""
    words = [word.lower() for word in text.split()]
    rows = [words[start : start + 4] for start in range(0, len(words), 4)]
    return {row[0].replace("replica", "slave"): tuple(map(_normalize_size_token, row[1:])) for row in rows}


def _normalize_size_token(word: str) -> int | str:
    size = parse_size(word)
    return word if size is None else size


def _parse_keyspace_events(text: str) -> frozenset[str]:
    return frozenset(text.replace("A", _ALL_EVENTS))


def find_unknown_settings(requested: Mapping[str, str], live: Mapping[str, str]) -> dict[str, str]:
    """Map each unsupported setting to the closest supported name, or to "" if there is none."""
    missing = [name for name in requested if name not in live]
    return {name: next(iter(difflib.get_close_matches(name, live, n=1)), "") for name in missing}


def plan_setting_changes(
    requested: Mapping[str, str],
    live: Mapping[str, str],
    on_disk: Mapping[str, str],
    removed_before: Sequence[str] = (),
    version: str = "",
) -> SettingsPlan:
    """Plan the changes that reconcile a running server with its configuration.

    requested: the new configuration. live: the CONFIG GET reply. on_disk: the current configuration file.
    removed_before: settings removed by earlier runs since the server started. version: the server version.
    A removed setting stays in effect until the next restart, because there is no command to restore a default.
    """
    differing = {
        name: value
        for name, value in requested.items()
        if name in live and not is_same_setting_value(name, value, live[name])
    }
    in_effect = {
        name for name, value in on_disk.items() if name in live and is_same_setting_value(name, value, live[name])
    }
    removed = {name for name in {*in_effect, *removed_before} if name not in requested}
    immutable = {name for name in differing if name in REQUIRES_RESTART or _is_immutable_in_version(name, version)}
    return SettingsPlan(
        live={name: value for name, value in differing.items() if name not in immutable},
        restart=tuple(sorted(immutable | removed)),
        removed=tuple(sorted(removed)),
    )


def _is_immutable_in_version(name: str, version: str) -> bool:
    return name in REQUIRES_RESTART_BEFORE and parse_version(version) < REQUIRES_RESTART_BEFORE[name]


def parse_immutable_error(message: str) -> str | None:
    """Return the setting name if a CONFIG SET error means that a restart is required, otherwise None."""
    match = re.search(r"argument '([^']+)'\) - can't set (?:immutable|protected) config", message)
    return match[1] if match else None


def mask_acl_passwords(text: str) -> str:
    """Mask the password hashes in an ACL file for display."""
    return _HASH.sub("#(hash)", text)


def list_changed_users(before: str, after: str) -> list[str]:
    """Return the sorted names of the users that differ between two ACL files."""
    old, new = (dict(re.findall(r"(?m)^user +(\S+) *(.*)$", text)) for text in (before, after))
    return sorted(name for name in {*old, *new} if old.get(name) != new.get(name))
