# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert PostgreSQL and Patroni settings to inventory variables. No I/O.

Sources: Patroni's documentation, "Dynamic Configuration Settings" (default values); src/bin/initdb/initdb.c in
PostgreSQL 15 to 18 (initial postgresql.conf settings).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.inventory.model import Host, Note, Part, common, is_template, listing, unlike_default
from ...module_utils.postgresql.extensions import CATALOG
from ...module_utils.postgresql.settings import PATRONIS_OWN
from ...module_utils.postgresql.standalone import NOT_LOWER
from ..model import tuning
from ..preflight.timings import timing_faults

AREA = "postgresql"
# Patroni's built-in defaults.
PATRONI_DEFAULTS = {
    "ttl": 30,
    "loop_wait": 10,
    "retry_timeout": 10,
    "primary_start_timeout": 300,
    "maximum_lag_on_failover": 1048576,
    "synchronous_mode": False,
    "synchronous_mode_strict": False,
    "synchronous_node_count": 1,
    "failsafe_mode": False,
}
TIMINGS = ("ttl", "loop_wait", "retry_timeout", "primary_start_timeout")
_VARIABLES = {
    "maximum_lag_on_failover": "patroni_maximum_lag_on_failover",
    "synchronous_mode_strict": "patroni_synchronous_mode_strict",
    "synchronous_node_count": "patroni_synchronous_node_count",
    "failsafe_mode": "patroni_failsafe_mode",
    "member_slots_ttl": "patroni_member_slots_ttl",
}
_HANDLED = frozenset(
    (*TIMINGS, *_VARIABLES, "master_start_timeout", "synchronous_mode", "postgresql", "standby_cluster", "pause")
)
_HANDLED_POSTGRESQL = frozenset(("parameters", "pg_hba", "pg_ident", "use_pg_rewind", "use_slots", "recovery_conf"))
# The role computes these per host, which would override a cluster-wide value.
COMPUTED = (
    "shared_buffers",
    "effective_cache_size",
    "maintenance_work_mem",
    "work_mem",
    "max_parallel_workers",
    "max_parallel_workers_per_gather",
    "max_parallel_maintenance_workers",
)
# Resource limits that have dedicated variables.
_LIMITS = {
    "temp_file_limit": "patroni_temp_file_limit",
    "idle_in_transaction_session_timeout": "patroni_idle_in_transaction_timeout",
    "authentication_timeout": "patroni_authentication_timeout",
    "reserved_connections": "patroni_reserved_connections",
}
# The role manages TLS and socket settings to match its certificates and agents.
_FIXED = frozenset(
    ("unix_socket_directories", "password_encryption", "ssl", "ssl_cert_file", "ssl_key_file", "ssl_ca_file")
)
_ARCHIVING = frozenset(("archive_command", "archive_mode", "archive_timeout", "archive_library", "restore_command"))
_INITDB = frozenset(
    (
        "datestyle",
        "default_text_search_config",
        "dynamic_shared_memory_type",
        "lc_messages",
        "lc_monetary",
        "lc_numeric",
        "lc_time",
    )
) | {
    "log_timezone",
    "timezone",
    "max_connections",
    "shared_buffers",
    "max_wal_size",
    "min_wal_size",
    "autovacuum_worker_slots",
    "wal_level",
}


def same(left: Any, right: Any) -> bool:
    """Compare two setting values, ignoring case and Boolean spelling."""
    return _text(left) == _text(right)


def _text(value: Any) -> str:
    text = str(value).strip().lower()
    if text in ("true", "yes"):
        return "on"
    return "off" if text in ("false", "no") else text


def patroni_variables(dynamic: Mapping[str, Any], defaults: Mapping[str, Any], profiles: Mapping[str, Any]) -> Part:
    """Return the variables for Patroni's dynamic configuration, excluding PostgreSQL parameters.

    `defaults` contains the role defaults, and `profiles` the patroni_timing profiles.
    """
    config = {**PATRONI_DEFAULTS, **dynamic}
    if "primary_start_timeout" not in dynamic and "master_start_timeout" in dynamic:
        config["primary_start_timeout"] = dynamic["master_start_timeout"]
    found = {variable: config[key] for key, variable in _VARIABLES.items() if key in config}
    found["patroni_synchronous_mode"] = _synchronous(config["synchronous_mode"])
    variables = unlike_default(found, defaults)
    more = {key: value for key, value in dynamic.items() if key not in _HANDLED}
    timing, extra, notes = _timing({name: config[name] for name in TIMINGS}, profiles)
    variables.update(unlike_default({"patroni_timing": timing}, defaults))
    more.update(extra)
    postgresql, reported = _postgresql_keys(dynamic.get("postgresql") or {})
    notes += reported
    if postgresql:
        more["postgresql"] = postgresql
    if more:
        variables["patroni_dynamic_config"] = more
    notes += _of_the_moment(dynamic)
    standby = dynamic.get("standby_cluster") or {}
    if standby:
        variables["patroni_standby_cluster"] = {
            key: standby[key] for key in ("host", "port", "primary_slot_name") if standby.get(key)
        }
    return Part(variables=variables, notes=tuple(notes))


def _synchronous(mode: Any) -> str:
    if str(mode).lower() == "quorum":
        return "quorum"
    return "synchronous" if _text(mode) == "on" else "asynchronous"


def _timing(found: Mapping[str, Any], profiles: Mapping[str, Any]) -> tuple[str, dict[str, Any], list[Note]]:
    """Return (closest profile, overrides, notes). HAProxy and etcd always require a profile."""
    nearest = min(
        profiles,
        key=lambda name: sum(abs(int(profiles[name]["patroni"][key]) - int(found[key])) for key in TIMINGS[:3]),
    )
    extra = {key: value for key, value in found.items() if value != profiles[nearest]["patroni"][key]}
    faults = timing_faults({**profiles[nearest]["patroni"], **extra})
    if faults:
        reported = "; ".join(f"{name} is {value}" for name, value, _allowed in faults)
        return (
            nearest,
            {},
            [
                Note(
                    AREA,
                    "lost",
                    "patroni_timing",
                    f"The current timing settings ({reported}) violate Patroni's limits, so the timing profile's values are used.",
                )
            ],
        )
    notes = [
        Note(
            AREA,
            "decide",
            "patroni_dynamic_config",
            f"The closest timing profile is {nearest}, with custom values for {listing(extra)}.",
        )
    ]
    return nearest, extra, notes if extra else []


def _postgresql_keys(found: Mapping[str, Any]) -> tuple[dict[str, Any], list[Note]]:
    kept = {key: value for key, value in found.items() if key not in _HANDLED_POSTGRESQL}
    notes = []
    for key in ("use_pg_rewind", "use_slots"):
        if key in found and _text(found[key]) != "on":
            kept[key] = found[key]
    recovery = {key: value for key, value in (found.get("recovery_conf") or {}).items() if key != "restore_command"}
    if recovery:
        kept["recovery_conf"] = recovery
    if found.get("pg_ident"):
        notes.append(
            Note(
                AREA,
                "lost",
                "pg_ident.conf",
                f"The role manages this file and will remove the existing entries ({len(found['pg_ident'])} found).",
            )
        )
    return kept, notes


def _of_the_moment(dynamic: Mapping[str, Any]) -> list[Note]:
    notes = []
    if dynamic.get("pause"):
        notes.append(
            Note(
                AREA,
                "decide",
                "pause",
                "Patroni is paused. This state is not exported, so running site.yml will resume Patroni.",
            )
        )
    if dynamic.get("standby_cluster"):
        text = "This variable applies only at bootstrap. Use promote_cluster.yml and demote_cluster.yml to change the primary site."
        notes.append(Note(AREA, "decide", "patroni_standby_cluster", text))
    return notes


def parameters(leader: Host, members: Mapping[str, Host], defaults: Mapping[str, Any]) -> Part:
    """Return the cluster-wide and per-host PostgreSQL parameters as inventory variables.

    Cluster-wide values are read from `leader`. `members` maps inventory names to hosts.
    """
    role = {name: value for name, value in defaults["__patroni_parameters"].items() if not is_template(value)}
    statistics = CATALOG["pg_stat_statements"]
    role |= {"shared_preload_libraries": statistics.preload, **statistics.parameters}
    if _workload(leader) != tuning.LEGACY:
        role["max_worker_processes"] = tuning.worker_processes(max(host.cpus for host in members.values()))
    declared = dict(((leader.patroni.get("dynamic") or {}).get("postgresql") or {}).get("parameters") or {})
    live: Mapping[str, Mapping[str, Any]] = leader.postgresql.get("settings") or {}
    notes: list[Note] = []
    for name, row in live.items():
        file = str(row.get("file") or "").rpartition("/")[2]
        if (
            row.get("source") == "configuration file"
            and file != "postgresql.conf"
            and name.lower() not in {*_INITDB, *declared}
        ):
            declared[name] = row["value"]
            if file == "postgresql.auto.conf":
                text = (
                    f"{name} was set by ALTER SYSTEM, which overrides the inventory. "
                    f"Add the parameter to the inventory, then run ALTER SYSTEM RESET {name}."
                )
                notes.append(Note(AREA, "decide", "patroni_parameters", text))
    connections = declared.pop("max_connections", (live.get("max_connections") or {}).get("value"))
    found = {name: value for name, value in declared.items() if value is not None and name.lower() not in PATRONIS_OWN}
    notes += _not_kept(found)
    found = {name: value for name, value in found.items() if name not in _FIXED | _ARCHIVING}
    shared = {name: found.pop(name) for name in COMPUTED if name in found}
    limits = {variable: found.pop(name) for name, variable in _LIMITS.items() if name in found}
    found = {name: value for name, value in found.items() if name not in role or not same(value, role[name])}
    for name in NOT_LOWER:
        running = str((live.get(name) or {}).get("value", ""))
        if (
            name not in {*declared, "max_connections"}
            and running.isdigit()
            and int(running) > int(role.get(name, 1 << 30))
        ):
            found[name] = int(running)
    variables: dict[str, Any] = {"patroni_parameters": found} if found else {}
    variables |= {name: value for name, value in limits.items() if not same(value, defaults[name])}
    if connections is not None and str(connections) != str(defaults["patroni_max_connections"]):
        variables["patroni_max_connections"] = int(connections)
    hosts = {
        name: host_parameters(host, shared, int(connections or defaults["patroni_max_connections"]))
        for name, host in members.items()
    }
    local = _local_parameters(leader)
    notes += _undeclared(role, {**declared, **found, **local}, live)
    notes += _undeclared_memory(leader, shared, live)
    own, rest = common(hosts)
    return Part({**variables, **own}, rest, tuple(notes))


def host_parameters(host: Host, shared: Mapping[str, Any], connections: int) -> dict[str, Any]:
    """Return a host's patroni_memory and patroni_host_parameters. `shared` contains cluster-wide values for COMPUTED settings."""
    found = {**shared, **_local_parameters(host)}
    found = {name: value for name, value in found.items() if name not in _FIXED and name.lower() not in PATRONIS_OWN}
    found = {name: value for name, value in found.items() if name not in _ARCHIVING and name != "max_connections"}
    memory = _memory(found, host.memory, connections)
    computed = _computed(memory or host.memory, host.cpus, connections, _workload(host))
    more = {name: value for name, value in found.items() if name not in computed or not same(value, computed[name])}
    variables: dict[str, Any] = {"patroni_memory": memory} if memory else {}
    return {**variables, **({"patroni_host_parameters": more} if more else {})}


def _local_parameters(host: Host) -> Mapping[str, Any]:
    return ((host.patroni.get("config") or {}).get("postgresql") or {}).get("parameters") or {}


def _workload(host: Host) -> str:
    """Recognize the profile of a new cluster. The values of other profiles are exported as parameters."""
    local = _local_parameters(host)
    tuned = _computed(host.memory, host.cpus, 1, "oltp")
    return "oltp" if host.patroni.get("own") and tuned.keys() <= local.keys() else tuning.LEGACY


def _computed(memory: int, cpus: int, connections: int, workload: str = tuning.LEGACY) -> dict[str, Any]:
    tuned = tuning.parameters(tuning.Machine(memory, cpus, connections), workload)
    return {name: one.value for name, one in tuned.items()}


def _memory(found: Mapping[str, Any], total: int, connections: int) -> int:
    """Return the patroni_memory value that reproduces the memory settings, or 0 if the default does or no value matches.

    work_mem and maintenance_work_mem are ignored because operators often override them.
    """
    cache = str(found.get("effective_cache_size", "")).removesuffix("MB")
    if not cache.isdigit():
        return 0
    for memory in (total, int(cache) * 2, int(cache) * 2 + 1):
        computed = _computed(memory, 1, connections)
        if all(same(found.get(name), computed[name]) for name in ("effective_cache_size", "shared_buffers")):
            return 0 if memory == total else memory
    return 0


def _not_kept(found: Mapping[str, Any]) -> list[Note]:
    notes = []
    command = str(found.get("archive_command") or "")
    if command and command != "/bin/true" and "/usr/local/lib/holdfast/" not in command:
        text = (
            "The cluster has a custom archive_command, but the collection archives WAL with pgBackRest. "
            "Set pgbackrest_repositories or add a host to the backup group."
        )
        notes.append(Note(AREA, "decide", "pgbackrest_repositories", text))
    for name in sorted(_FIXED & found.keys()):
        if name in ("ssl", "password_encryption") and _text(found[name]) in ("on", "scram-sha-256"):
            continue
        notes.append(Note(AREA, "lost", name, f"The role will override the current value, '{found[name]}'."))
    return notes


def _undeclared(
    role: Mapping[str, Any], declared: Mapping[str, Any], live: Mapping[str, Mapping[str, Any]]
) -> list[Note]:
    """Return a note listing undeclared parameters whose running values the role would change."""
    differing = [
        f"{name} {live[name]['value']} -> {value}"
        for name, value in role.items()
        if name not in declared and name not in _ARCHIVING and name in live and not same(live[name]["value"], value)
    ]
    if not differing:
        return []
    text = f"The role will change these settings: {'; '.join(differing)}. To keep a current value, add it to this variable."
    return [Note(AREA, "decide", "patroni_parameters", text)]


def _undeclared_memory(leader: Host, shared: Mapping[str, Any], live: Mapping[str, Mapping[str, Any]]) -> list[Note]:
    local = _local_parameters(leader)
    missing = [
        f"{name} {live[name]['value']}"
        for name in COMPUTED
        if name not in shared and name not in local and name in live
    ]
    if not missing:
        return []
    text = f"The role will tune these parameters for the host: {'; '.join(missing)}. To keep a current value, add it to this variable."
    return [Note(AREA, "decide", "patroni_host_parameters", text)]
