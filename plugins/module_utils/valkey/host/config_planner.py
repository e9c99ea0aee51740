# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the steps that reconcile the local Valkey servers with their desired configuration. No I/O.

Files are written last, and each server's state is recorded before and after it is changed. If a run is interrupted between
any two steps, the next run can therefore detect the remaining work.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ...errors import OperationError
from ..topology import DATABASES_SETTING, FULL_MEMORY_RATIO, can_evict_keys, parse_keyspace
from .config import (
    MODE_CHANGE_REMEDY,
    allocate_maxmemory,
    check_distinct_paths,
    detect_valkey_mode,
    expand_version_conditionals,
    find_unknown_settings,
    is_same_setting_value,
    list_changed_users,
    mask_acl_passwords,
    parse_config,
    parse_size,
    parse_version,
    plan_setting_changes,
    render_instance_config,
    render_setting,
    validate_ports,
)

# Settings whose values are masked in results.
SECRET_SETTINGS = frozenset(
    {"primaryauth", "masterauth", "requirepass", "tls-key-file-pass", "tls-client-key-file-pass"}
)
TLS_FILES = ("tls-cert-file", "tls-key-file", "tls-ca-cert-file")
# The restart reason reported when the server binary has been replaced.
BINARY_REPLACED = "program"

# Step types, in order: create a data directory, write a file, reload the ACL, record the ACL, record removed settings,
# apply settings, record loaded files.
DIRECTORY, WRITE, LOAD_ACL, RECORD_ACL = "directory", "write", "load_acl", "record_acl"
RECORD_REMOVED, SET, RECORD_LOADED = "record_removed", "set", "record_loaded"


@dataclass(frozen=True)
class InstanceConfig:
    """The desired state of an instance. maxmemory is in bytes. path, text and settings describe its configuration file."""

    port: int
    maxmemory: int
    path: str
    text: str
    settings: Mapping[str, str]

    @property
    def tls_files(self) -> list[str]:
        """Paths to the certificate, private key and CA bundle."""
        return sorted({self.settings[name] for name in TLS_FILES if self.settings.get(name)})


@dataclass(frozen=True)
class InstanceTemplate:
    """An instance's configuration with its version conditionals still unexpanded."""

    port: int
    maxmemory: int
    path: str
    text: str

    def render(self, version: str) -> InstanceConfig:
        """Return the desired state for a server version. Raises OperationError."""
        text = expand_version_conditionals(self.text, version)
        return InstanceConfig(self.port, self.maxmemory, self.path, text, parse_config(text, self.path))


@dataclass(frozen=True)
class RunningServerState:
    """A running server.

    live: runtime settings. removed: settings removed from the file since startup.
    stale: TLS files that need reloading. acl_loaded: whether the desired ACL is loaded and has not been modified since.
    used_databases: the non-empty databases. info: the INFO fields.
    """

    version: str
    live: Mapping[str, str]
    removed: tuple[str, ...] = ()
    is_binary_replaced: bool = False
    stale: tuple[str, ...] = ()
    acl_loaded: bool = False
    used_databases: tuple[int, ...] = ()
    info: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class InstanceState:
    """The actual state of an instance. config_text is its configuration file on disk."""

    config_text: str
    has_data_directory: bool
    server: RunningServerState | None = None


@dataclass(frozen=True)
class ConfigStep:
    """An action on an instance. before and text: old and new content of path. settings: values to apply. names: removed settings."""

    action: str
    port: int
    path: str = ""
    before: str = ""
    text: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)
    names: tuple[str, ...] = ()


@dataclass(frozen=True)
class RuntimeChange:
    """The planned changes to a running server.

    live: settings to apply. before: their current values. restart: changes that require a restart. removed, stale: see RunningServerState.
    """

    live: Mapping[str, str] = field(default_factory=dict)
    before: Mapping[str, str] = field(default_factory=dict)
    restart: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    stale: tuple[str, ...] = ()


def build_instance_templates(
    instances: Sequence[Mapping[str, Any]],
    config: str,
    settings: Mapping[str, Any],
    replication: tuple[str, str],
    *,
    memory: int,
    fraction: float,
    directory: str,
    version: str,
) -> list[InstanceTemplate]:
    """Return the configuration template for each instance.

    instances: the `instances` option. config, settings: shared by all instances. replication: username and password.
    memory: host memory in bytes. fraction: the share available for data. `directory`: the configuration directory.
    version: the installed version. Raises OperationError if the configuration is invalid.
    """
    validate_ports([desired["port"] for desired in instances])
    share = allocate_maxmemory(memory, fraction, {desired["port"]: _parse_maxmemory(desired) for desired in instances})
    secret = dict(zip(("primaryuser", "primaryauth"), replication, strict=True))
    text = config.rstrip("\n") + "\n\n# Replicas log in at their primary as\n"
    text += "\n".join(render_setting(*pair) for pair in secret.items())
    templates = []
    for desired in instances:
        port = desired["port"]
        own = {**settings, "maxmemory": share[port], **desired["settings"]}
        templates.append(
            InstanceTemplate(
                port, share[port], f"{directory}/valkey-{port}.conf", render_instance_config(text, port, own)
            )
        )
    requested = {template.port: template.render(version).settings for template in templates}
    for parsed in requested.values():
        missing = [name for name in ("aclfile", "dir", "unixsocket") if not parsed.get(name)]
        if missing:
            raise OperationError(
                f"config: directive {missing[0]} is missing", "Add the directive to the instance's configuration."
            )
    check_distinct_paths(requested)
    return templates


def _parse_maxmemory(desired: Mapping[str, Any]) -> int | None:
    """Return an instance's maxmemory in bytes, or None if it is not set. Raises OperationError."""
    if desired["maxmemory"] is None:
        return None
    size = parse_size(desired["maxmemory"])
    if not size:
        where = f"valkey_instances, port {desired['port']}, maxmemory"
        raise OperationError(
            f"{where}: {desired['maxmemory']!r} is not a valid size",
            "Specify a number of bytes, or use a kb, mb or gb suffix.",
        )
    return size


def render_acl(acl: str, running: Sequence[str], installed: str) -> str:
    """Render the ACL file for the oldest running version, or for the installed version if no server is running."""
    return expand_version_conditionals(acl, min(running, key=parse_version, default=installed))


def plan_runtime_change(desired: InstanceConfig, actual: InstanceState) -> RuntimeChange:
    """Plan the runtime changes for an instance, if it is running. Raises OperationError if a change cannot be applied."""
    if actual.config_text and (mode := detect_valkey_mode(parse_config(actual.config_text))) != detect_valkey_mode(
        desired.settings
    ):
        raise OperationError(
            f"valkey {desired.port} is installed in {mode} mode", f"Set valkey_mode to {mode}, or {MODE_CHANGE_REMEDY}."
        )
    server = actual.server
    if server is None:
        return RuntimeChange()
    unknown = find_unknown_settings(desired.settings, server.live)
    if unknown:
        name, suggestion = next(iter(unknown.items()))
        remedy = f"Did you mean {suggestion}?" if suggestion else "Remove it from valkey_settings."
        raise OperationError(f"valkey {desired.port}: this server version does not support the setting {name}", remedy)
    _check_database_count(desired, server)
    plan = plan_setting_changes(
        desired.settings, server.live, parse_config(actual.config_text), server.removed, server.version
    )
    _reject_exceeded_limits(desired.port, plan.live, server)
    return RuntimeChange(
        live=plan.live,
        before={name: server.live[name] for name in plan.live},
        restart=(*plan.restart, *((BINARY_REPLACED,) if server.is_binary_replaced else ())),
        removed=plan.removed,
        stale=server.stale,
    )


def _reject_exceeded_limits(port: int, changes: Mapping[str, str], server: RunningServerState) -> None:
    """Reject a stricter limit that the server already exceeds."""

    def get_stat(name: str) -> int:
        return int(server.info.get(name, 0))

    def parse_limits(name: str) -> tuple[int, int]:
        old = server.live.get(name, "0")
        return parse_size(old) or 0, parse_size(changes.get(name, old)) or 0

    def reject_limit(name: str, consequence: str, remedy: str) -> None:
        raise OperationError(
            f"valkey {port}: with {name} {changes[name]}, {consequence}", f"No settings were changed. {remedy}."
        )

    used, (old, new) = (get_stat("used_memory") - get_stat("mem_not_counted_for_evict"), parse_limits("maxmemory"))
    # INFO does not report the memory used by keys without a TTL.
    all_expire = all(space.keys == space.expiring for space in parse_keyspace(server.info).values())
    evicted, evicts = (
        can_evict_keys(settings.get("maxmemory-policy", ""), volatile=all_expire)
        for settings in (server.live, {**server.live, **changes})
    )
    lowered = not 0 < old <= new
    if new and used >= FULL_MEMORY_RATIO * new and not evicts and (lowered or evicted):
        reject_limit(
            "maxmemory" if lowered else "maxmemory-policy",
            f"writes would fail because the server is already using {used} bytes of memory",
            "Increase maxmemory, or reduce memory usage first by deleting keys or adding a shard",
        )
    clients, (old, new) = (get_stat("connected_clients") + get_stat("cluster_connections"), parse_limits("maxclients"))
    if 0 < new < old and new <= clients:
        reject_limit(
            "maxclients",
            f"new connections would be rejected because {clients} connections are already open",
            "Close connections first",
        )
    replicas, (old, new) = get_stat("connected_slaves"), parse_limits("min-replicas-to-write")
    if new > max(old, replicas) and server.info.get("role") == "master" and server.used_databases:
        reject_limit(
            "min-replicas-to-write",
            f"writes would fail because only {replicas} replicas are connected",
            "Add replicas first",
        )


def _check_database_count(desired: InstanceConfig, server: RunningServerState) -> None:
    """Reject a database count that excludes a non-empty database, because the server could not load its data after a restart."""
    setting, default = (DATABASES_SETTING, 1) if server.live.get("cluster-enabled") == "yes" else ("databases", 16)
    number, last = int(desired.settings.get(setting, default)), max(server.used_databases, default=0)
    if number <= last:
        raise OperationError(
            f"valkey {desired.port}: {setting} {number} is too low, because database {last} contains keys",
            f"Nothing was changed. Set it to {last + 1} or higher in valkey_settings, or flush databases {number} and above.",
        )


def plan_config_steps(
    instances: Sequence[InstanceConfig],
    actual: Mapping[int, InstanceState],
    changes: Mapping[int, RuntimeChange],
    acl: tuple[str, str],
) -> list[ConfigStep]:
    """Return the pending steps for the host, in order.

    actual and changes are keyed by port. acl is the old and new content of the ACL file.
    """
    first = instances[0]
    path, (before, after) = first.settings["aclfile"], acl
    steps = [
        ConfigStep(DIRECTORY, desired.port, desired.settings["dir"])
        for desired in instances
        if not actual[desired.port].has_data_directory
    ]
    steps += [ConfigStep(WRITE, first.port, path, before, after)] if before != after else []
    for desired in instances:
        server = actual[desired.port].server
        if server and "aclfile" not in changes[desired.port].restart:
            steps += [] if server.acl_loaded else [ConfigStep(LOAD_ACL, desired.port, path, before, after)]
            steps.append(ConfigStep(RECORD_ACL, desired.port, path, before, after))
    for desired in instances:
        steps += _plan_instance_steps(desired, actual[desired.port], changes[desired.port])
    return steps


def _plan_instance_steps(desired: InstanceConfig, actual: InstanceState, change: RuntimeChange) -> list[ConfigStep]:
    """Return the steps that record state, apply runtime settings, reload TLS files and finally write the configuration file."""
    steps = []
    if actual.server:
        # Setting any one of the TLS files reloads all three.
        reloaded = {name: desired.settings[name] for name in TLS_FILES if desired.settings.get(name) in change.stale}
        steps.append(ConfigStep(RECORD_REMOVED, desired.port, names=change.removed))
        settings = {**change.live, **reloaded}
        steps += [ConfigStep(SET, desired.port, settings=settings)] if settings else []
        steps.append(ConfigStep(RECORD_LOADED, desired.port))
    if desired.text != actual.config_text:
        steps.append(ConfigStep(WRITE, desired.port, desired.path, actual.config_text, desired.text))
    return steps


def verify_applied_settings(desired: InstanceConfig, names: Sequence[str], live: Mapping[str, str]) -> None:
    """Raise OperationError if the values read back from the server differ from those that were set."""
    wrong = [name for name in names if not is_same_setting_value(name, desired.settings[name], live[name])]
    if wrong:
        problem = f"{wrong[0]} is {live[wrong[0]]!r} after CONFIG SET to {desired.settings[wrong[0]]!r}"
        raise OperationError(
            f"valkey {desired.port}: {problem}", "Specify the value in the format that the server reports."
        )


def build_file_diff(step: ConfigStep) -> dict[str, str]:
    """Return the diff for a file or directory, with secrets masked."""
    header = {"before_header": step.path, "after_header": step.path}
    if step.action == DIRECTORY:
        return {"before": "", "after": "directory\n", **header}
    before, after = (mask_config_secrets(mask_acl_passwords(text)) for text in (step.before, step.text))
    users = list_changed_users(step.before, step.text)
    if before == after and users:
        after += f"# new passwords: {', '.join(users)}\n"
    return {"before": before, "after": after, **header}


def mask_config_secrets(text: str) -> str:
    """Mask the secrets in a configuration file for display."""
    return re.sub(rf"(?m)^({'|'.join(sorted(SECRET_SETTINGS))}) .*$", r"\1 (secret)", text)


def build_runtime_diff(
    desired: InstanceConfig, live: Mapping[str, str], before: Mapping[str, str], loaded: Sequence[str]
) -> dict[str, str]:
    """Return the diff for a running server. live: the applied settings. loaded: the reloaded files."""

    def format_settings(values: Mapping[str, str], secret: str) -> str:
        shown = {name: secret if name in SECRET_SETTINGS else values[name] for name in sorted(live)}
        return "".join(f"{name} {value}\n" for name, value in shown.items())

    title = f"running server {desired.port}"
    after = format_settings(desired.settings, "(new secret)") + "".join(f"# reloaded: {path}\n" for path in loaded)
    return {
        "before": format_settings(before, "(secret)"),
        "after": after,
        "before_header": title,
        "after_header": title,
    }
