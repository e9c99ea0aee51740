# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""How the copy's servers run before Patroni has them: apart from clients, and close enough to what comes that standbys live on. No I/O.

Sources: PostgreSQL's manual, "Server Configuration", "Logical Replication: Configuration Settings", "Database Connection Control
Functions"; Patroni's documentation, "YAML Configuration Settings" (postgresql.authentication).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

# From this version on origins have a setting of their own.
COUNTS_ORIGINS = 18
# What a member's configuration says about its connections and its memory for indexes.
_OF_MEMBER = ("ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file", "maintenance_work_mem")
_PROVIDERS = {"b": "builtin", "c": "libc", "i": "icu"}


def tables_at_once(databases: int, jobs: int, free: int) -> int:
    """Return how many tables are copied at once.

    Parameters: databases that have tables, each of which keeps a connection for itself; jobs, how many are wished; free, connections that
    the old server has left to send.
    """
    return max(1, min(jobs, free - databases))


def running(plan: Mapping[str, Any], member: Mapping[str, Any], version: int) -> dict[str, str]:
    """Return the settings of a server of the copy. Parameters: plan, of planning.py; member, Patroni's configuration."""
    # Below those of the old server no standby may go.
    carried: Mapping[str, str] = plan["carried"]
    wanted = plan["databases"] + plan["tables"]
    parameters = member["postgresql"].get("parameters", {})
    # With more than Patroni declares its members would wait for a restart afterwards. One is the launcher of the others.
    workers = max(int(carried["max_worker_processes"]), wanted + 1)
    origins = {"max_active_replication_origins": str(wanted)} if version >= COUNTS_ORIGINS else {}
    return {
        **carried,
        **{name: str(parameters[name]) for name in _OF_MEMBER if name in parameters},
        **origins,
        "listen_addresses": "*",
        "wal_level": "replica",
        "max_worker_processes": str(workers),
        "max_logical_replication_workers": str(wanted),
        "max_sync_workers_per_subscription": str(plan["tables"]),
        "max_replication_slots": str(max(int(carried["max_replication_slots"]), wanted)),
        # A standby that was away follows on; one that was away for longer is copied anew.
        "wal_keep_size": "10GB",
        # The old server waits for this when it stops, and standbys look for the primary where it goes.
        "wal_receiver_status_interval": "1s",
        "wal_retrieve_retry_interval": "100ms",
    }


def rules(member: Mapping[str, Any]) -> list[str]:
    """Return the lines of pg_hba.conf: the system user, and standbys as Patroni's configuration lets them in."""
    lines = member["postgresql"]["pg_hba"]
    standbys = [line for line in lines if line.split()[0] != "local" and line.split()[1] == "replication"]
    return ["local all all peer", "local replication all peer", *standbys]


def locale(template: Mapping[str, Any], encoding: str) -> list[str]:
    """Return the options by which initdb makes template databases like the old ones. template: the row of template0 in pg_database."""
    provider = _PROVIDERS[template["datlocprovider"]]
    # Its column had another name until 16.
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


def conninfo(values: Mapping[str, str]) -> str:
    """Return a connection string of libpq."""
    return " ".join(f"{name}='{_escaped(value)}'" for name, value in values.items())


def to_primary(member: Mapping[str, Any], host: str, ports: Sequence[int]) -> str:
    """Return how a standby reaches the primary, without the password: at its present port, and at the one that it will have."""
    login = member["postgresql"]["authentication"]["replication"]
    files = {name: login[name] for name in ("sslmode", "sslrootcert", "sslcert", "sslkey") if name in login}
    where = {"host": ",".join([host] * len(ports)), "port": ",".join(map(str, ports))}
    return conninfo(
        {**where, "user": login["username"], "application_name": member["name"], "connect_timeout": "5", **files}
    )


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace("'", "\\'")
