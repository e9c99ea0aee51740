# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Settings that isolate the copy from clients while allowing its standbys to survive the handover to Patroni. No I/O.

Sources: PostgreSQL manual, "Server Configuration", "Logical Replication: Configuration Settings", "Database Connection Control
Functions"; Patroni's documentation, "YAML Configuration Settings" (postgresql.authentication).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ...postgresql.major_versions import Behavior

# TLS and index build settings inherited from the member configuration.
_MEMBER_SETTINGS = ("ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file", "maintenance_work_mem")
_PROVIDERS = {"b": "builtin", "c": "libc", "i": "icu"}


def choose_sync_worker_count(databases: int, jobs: int, free: int) -> int:
    """Return the number of tables to copy in parallel.

    databases is the number of databases with tables, each of which uses one connection. jobs is the requested parallelism,
    and free is the number of free replication connections on the old server.
    """
    return max(1, min(jobs, free - databases))


def build_server_settings(plan: Mapping[str, Any], member: Mapping[str, Any], version: int) -> dict[str, str]:
    """Return the server settings for the copy. plan comes from planning.py, and member is the Patroni configuration."""
    # A standby must not use lower values than the old server.
    carried: Mapping[str, str] = plan["carried"]
    wanted = plan["databases"] + plan["tables"]
    parameters = member["postgresql"].get("parameters", {})
    # Exceeding Patroni's value would leave members pending a restart. The extra worker is the launcher.
    workers = max(int(carried["max_worker_processes"]), wanted + 1)
    origins = {"max_active_replication_origins": str(wanted)} if Behavior.LIMITED_ORIGINS.applies_to(version) else {}
    return {
        **carried,
        **{name: str(parameters[name]) for name in _MEMBER_SETTINGS if name in parameters},
        **origins,
        "listen_addresses": "*",
        # The cutover may start reverse replication. If it fails, the slots of that must not fill the disk.
        "wal_level": "logical",
        "max_slot_wal_keep_size": "10GB",
        "max_worker_processes": str(workers),
        "max_logical_replication_workers": str(wanted),
        "max_sync_workers_per_subscription": str(plan["tables"]),
        "max_replication_slots": str(max(int(carried["max_replication_slots"]), wanted)),
        # Allows a standby to catch up after a short outage. After a longer one, it is cloned again.
        "wal_keep_size": "10GB",
        # The old server waits for feedback at shutdown, and standbys must reconnect quickly when the primary changes port.
        "wal_receiver_status_interval": "1s",
        "wal_retrieve_retry_interval": "100ms",
    }


def build_hba_rules(member: Mapping[str, Any]) -> list[str]:
    """Return pg_hba.conf lines for local peer access and for the replication rules in the Patroni configuration."""
    lines = member["postgresql"]["pg_hba"]
    standbys = [line for line in lines if line.split()[0] != "local" and line.split()[1] == "replication"]
    return ["local all all peer", "local replication all peer", *standbys]


def build_locale_options(template: Mapping[str, Any], encoding: str) -> list[str]:
    """Return initdb options matching the old locale and encoding. template is the pg_database row for template0."""
    provider = _PROVIDERS[template["datlocprovider"]]
    # The column was named daticulocale through PostgreSQL 16.
    name = template.get("datlocale") or template.get("daticulocale")
    options = [
        f"--encoding={encoding}",
        f"--locale-provider={provider}",
        f"--lc-collate={template['datcollate']}",
        f"--lc-ctype={template['datctype']}",
    ]
    if name:
        options.append(f"--{provider}-locale={name}")
    if template.get("daticurules"):
        options.append(f"--icu-rules={template['daticurules']}")
    return options


def format_conninfo(values: Mapping[str, str]) -> str:
    """Build a libpq connection string."""
    return " ".join(f"{name}='{_escape_conninfo_value(value)}'" for name, value in values.items())


def build_primary_conninfo(member: Mapping[str, Any], host: str, ports: Sequence[int]) -> str:
    """Return a standby's connection string, without the password, for the primary's temporary and final ports."""
    login = member["postgresql"]["authentication"]["replication"]
    files = {name: login[name] for name in ("sslmode", "sslrootcert", "sslcert", "sslkey") if name in login}
    where = {"host": ",".join([host] * len(ports)), "port": ",".join(map(str, ports))}
    return format_conninfo(
        {**where, "user": login["username"], "application_name": member["name"], "connect_timeout": "5", **files}
    )


def _escape_conninfo_value(value: str) -> str:
    return value.replace("\\", "\\\\").replace("'", "\\'")
