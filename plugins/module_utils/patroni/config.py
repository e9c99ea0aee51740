# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate Patroni's dynamic configuration and compute patches for it. No I/O.

Sources: patroni/utils.py (patch_config), patroni/config.py (_validate_and_adjust_timeouts) and docs/dynamic_configuration.rst of
Patroni 3.0.2, 4.0.7 and 4.1.5.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import AggregateError

TIMING_DEFAULTS = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
TIMING_MINIMA = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}

TOP_KEYS = frozenset(
    {
        "check_timeline",
        "failsafe_mode",
        "ignore_slots",
        "loop_wait",
        "master_start_timeout",
        "master_stop_timeout",
        "max_timelines_history",
        "maximum_lag_on_failover",
        "maximum_lag_on_syncnode",
        "member_slots_ttl",
        "pause",
        "postgresql",
        "primary_race_backoff",
        "primary_start_timeout",
        "primary_stop_timeout",
        "retry_timeout",
        "slots",
        "standby_cluster",
        "synchronous_mode",
        "synchronous_mode_strict",
        "synchronous_node_count",
        "ttl",
    }
)
POSTGRESQL_KEYS = frozenset(
    {
        "basebackup",
        "before_stop",
        "bin_dir",
        "bin_name",
        "callbacks",
        "create_replica_methods",
        "custom_conf",
        "parameters",
        "parameters_primary",
        "parameters_replica",
        "parameters_standby_leader",
        "pg_ctl_timeout",
        "pg_hba",
        "pg_hba_primary",
        "pg_hba_replica",
        "pg_hba_standby_leader",
        "pg_ident",
        "pg_ident_primary",
        "pg_ident_replica",
        "pg_ident_standby_leader",
        "pre_promote",
        "recovery_conf",
        "remove_data_directory_on_diverged_timelines",
        "remove_data_directory_on_rewind_failure",
        "rewind",
        "use_pg_rewind",
        "use_slots",
        "use_unix_socket",
        "use_unix_socket_repl",
    }
)
STANDBY_CLUSTER_KEYS = frozenset(
    {
        "archive_cleanup_command",
        "create_replica_methods",
        "host",
        "port",
        "primary_slot_name",
        "recovery_min_apply_delay",
        "restore_command",
    }
)
# Purging keeps these keys unless they are set explicitly. Removing `pause` would end maintenance mode, and removing
# `standby_cluster` would promote the cluster.
UNPURGED_KEYS = frozenset({"pause", "standby_cluster"})
# Added to ignore_slots during a logical replication upgrade, because Patroni drops slots that it does not manage.
UPGRADE_SLOTS = {"type": "logical", "plugin": "pgoutput"}
# The names of the slots that replicate back to the source of an import or to the version before an upgrade.
REVERSE_PREFIX = "holdfast_reverse_"
UPGRADE_REVERSE_PREFIX = f"{REVERSE_PREFIX}upgrade_"


def preserve_upgrade_settings(current: Mapping[str, Any], desired: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the settings required by a running logical replication upgrade, unless ignore_slots is null or the only key.

    PostgreSQL would not start with a lower wal_level while the upgrade's slots exist.
    """
    is_upgrade_ending = "ignore_slots" in desired and (desired["ignore_slots"] is None or len(desired) == 1)
    if is_upgrade_ending or UPGRADE_SLOTS not in (current.get("ignore_slots") or []):
        return desired
    others = [slot for slot in desired.get("ignore_slots") or [] if slot != UPGRADE_SLOTS]
    return {**_set_logical_wal_level(desired), "ignore_slots": [*others, UPGRADE_SLOTS]}


def get_logical_slots(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the permanent logical slots of a configuration, by name."""
    slots = config.get("slots") or {}
    return {name: slot for name, slot in slots.items() if isinstance(slot, Mapping) and slot.get("plugin")}


def preserve_logical_slots(current: Mapping[str, Any], desired: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a desired state that keeps each logical slot unless it is null, and the wal_level that PostgreSQL needs to start with it."""
    if desired.get("slots", {}) is None or not get_logical_slots(current):
        return desired
    return {**_set_logical_wal_level(desired), "slots": {**get_logical_slots(current), **desired.get("slots", {})}}


def _set_logical_wal_level(config: Mapping[str, Any]) -> Mapping[str, Any]:
    postgresql = config.get("postgresql") or {}
    parameters = {**(postgresql.get("parameters") or {}), "wal_level": "logical"}
    return {**config, "postgresql": {**postgresql, "parameters": parameters}}


def compute_patch(current: Mapping[str, Any], desired: Mapping[str, Any], *, purge: bool = False) -> dict[str, Any]:
    """Return the minimal PATCH /config body that turns `current` into `desired`, or an empty dict if they match.

    A null in `desired` removes the key. `purge` also removes all keys absent from `desired`, except UNPURGED_KEYS.
    """
    patch = _diff_config_sections(current, desired, purge)
    if purge:
        patch = {key: value for key, value in patch.items() if key not in UNPURGED_KEYS or key in desired}
    return patch


def _diff_config_sections(current: Mapping[str, Any], desired: Mapping[str, Any], purge: bool) -> dict[str, Any]:
    patch: dict[str, Any] = {}
    for key, value in desired.items():
        # Treat a stored null as missing, because Patroni's PATCH does not distinguish the two.
        actual = current.get(key)
        if value is None:
            if actual is not None:
                patch[key] = None
        elif isinstance(value, Mapping) and isinstance(actual, Mapping):
            if inner := _diff_config_sections(actual, value, purge):
                patch[key] = inner
        elif actual is None or not _is_same_value(actual, value):
            patch[key] = _remove_nulls(value)
    if purge:
        patch.update({key: None for key, value in current.items() if key not in desired and value is not None})
    return patch


def _is_same_value(actual: Any, requested: Any) -> bool:
    """Compare values as strings, because Patroni does so and would ignore a change from 5 to "5".

    A mapping and a scalar always differ.
    """
    if isinstance(actual, Mapping) or isinstance(requested, Mapping):
        return False
    return str(actual) == str(requested)


def _remove_nulls(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _remove_nulls(inner) for key, inner in value.items() if inner is not None}
    return value


def apply_patch(current: Mapping[str, Any], patch: Mapping[str, Any]) -> dict[str, Any]:
    """Return the configuration that Patroni would store after applying the patch."""
    result = dict(current)
    for key, value in patch.items():
        actual = result.get(key)
        if value is None:
            result.pop(key, None)
        elif isinstance(value, Mapping) and isinstance(actual, Mapping):
            result[key] = apply_patch(actual, value)
        elif key not in result or isinstance(value, Mapping) or str(actual) != str(value):
            result[key] = value
    return result


def validate_config(desired: Mapping[str, Any], result: Mapping[str, Any]) -> None:
    """Reject unknown keys in `desired`, and timing values in `result` that Patroni would silently adjust.

    Raises AggregateError listing all problems.
    """
    problems = (*_find_unknown_keys(desired), *find_timing_problems(result))
    if problems:
        raise AggregateError(problems)


def _find_unknown_keys(desired: Mapping[str, Any]) -> Iterator[str]:
    yield from _find_unknown_section_keys(desired, TOP_KEYS, "")
    postgresql = desired.get("postgresql")
    if isinstance(postgresql, Mapping):
        # Each replica creation method can have a section named after it.
        methods = postgresql.get("create_replica_methods") or ()
        yield from _find_unknown_section_keys(postgresql, POSTGRESQL_KEYS | frozenset(methods), "postgresql.")
    standby_cluster = desired.get("standby_cluster")
    if isinstance(standby_cluster, Mapping):
        yield from _find_unknown_section_keys(standby_cluster, STANDBY_CLUSTER_KEYS, "standby_cluster.")


def _find_unknown_section_keys(section: Mapping[str, Any], known: frozenset[str], prefix: str) -> Iterator[str]:
    for key in section:
        if key in known:
            continue
        close = difflib.get_close_matches(str(key), sorted(known), n=1, cutoff=0.6)
        hint = f", did you mean {prefix}{close[0]}?" if close else f" (valid keys: {', '.join(sorted(known))})"
        yield f"{prefix}{key} is not a Patroni dynamic configuration key{hint}"


def find_timing_problems(config: Mapping[str, Any]) -> Iterator[str]:
    """Yield a message for each invalid ttl, loop_wait or retry_timeout value, which Patroni would silently adjust."""
    values: dict[str, int] = {}
    for key, default in TIMING_DEFAULTS.items():
        try:
            values[key] = int(config.get(key, default))
        except (TypeError, ValueError):
            yield f"{key} is {config[key]!r} but must be a whole number of seconds"
            continue
        if values[key] < TIMING_MINIMA[key]:
            yield f"{key} is {values[key]} s but must be at least {TIMING_MINIMA[key]} s"
    if len(values) < len(TIMING_DEFAULTS):
        return
    needed = values["loop_wait"] + 2 * values["retry_timeout"]
    if needed > values["ttl"]:
        yield (
            f"loop_wait + 2 * retry_timeout is {values['loop_wait']} + 2 * {values['retry_timeout']} = {needed} s, "
            f"which exceeds ttl = {values['ttl']} s (increase ttl, or reduce loop_wait or retry_timeout)"
        )
