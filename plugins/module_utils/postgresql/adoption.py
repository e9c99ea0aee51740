# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check whether a standalone PostgreSQL server can be adopted through streaming replication. No I/O.

Sources: PostgreSQL manual, "Hot Standby" (minimum settings for a standby), "Unlogged tables", "pg_hba.conf";
postgresql-common's pg_lsclusters and start.conf.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from .settings import parse_library_names

# A standby fails to start or pauses replay if any of these is lower than on its primary.
STANDBY_MINIMUM_SETTINGS = (
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
)
# Keywords for the problems an operator can accept. Each message includes its keyword.
ACCEPTABLE_PROBLEMS = ("altered", "certificate", "collation", "md5", "slots", "unlogged")
_RISKS = {
    "unlogged": "Unlogged tables will be empty after adoption: {names}",
    "altered": "ALTER SYSTEM settings ({names}) would override the inventory. Move the values to patroni_parameters and run "
    "ALTER SYSTEM RESET",
    "md5": "The passwords for {names} use md5, which the cluster does not support. Reset them",
    "slots": "The replication slots {names} will not be migrated",
    "collation": "The collation version of {names} differs from the glibc version ({glibc}) on the cluster hosts, so text indexes "
    "would have to be rebuilt",
}
# Placeholder for a setting the cluster does not declare.
UNDECLARED = 1 << 30
MANAGED_MARKER = "holdfast.persistence"
SNAKEOIL = "/etc/ssl/certs/ssl-cert-snakeoil.pem"
SETTINGS = (
    *STANDBY_MINIMUM_SETTINGS,
    "hba_file",
    "listen_addresses",
    "password_encryption",
    "shared_preload_libraries",
    "ssl",
    "ssl_cert_file",
    "wal_level",
)


@dataclass(frozen=True)
class DebianCluster:
    """A line of pg_lsclusters output."""

    version: str
    name: str
    port: int
    status: str
    data_dir: str

    @property
    def is_running_primary(self) -> bool:
        """Whether the server is running and is not a standby."""
        return self.status == "online"


@dataclass(frozen=True)
class StandaloneServerState:
    """State of the standalone server. unlogged (table counts) and collations (versions) are keyed by database."""

    version: str
    replica: bool
    settings: Mapping[str, str]
    altered: Sequence[str] = ()
    md5: Sequence[str] = ()
    slots: Sequence[str] = ()
    tablespaces: Sequence[str] = ()
    unlogged: Mapping[str, int] = field(default_factory=dict)
    collations: Mapping[str, str] = field(default_factory=dict)
    replicator: str | None = None


@dataclass(frozen=True)
class TargetCluster:
    """The target cluster's major version, relevant settings and glibc version."""

    version: str
    settings: Mapping[str, str]
    glibc: str = ""


def parse_pg_lsclusters(text: str) -> tuple[DebianCluster, ...]:
    """Return the clusters that `pg_lsclusters --no-header` lists."""
    rows = (words for words in map(str.split, text.splitlines()) if len(words) >= 6)
    return tuple(DebianCluster(words[0], words[1], int(words[2]), words[3], words[5]) for words in rows)


def find_adoption_problems(
    server: StandaloneServerState, target: TargetCluster, accepted: Collection[str], certificate: str
) -> tuple[str, ...]:
    """Return the problems that prevent adoption, with remedies. certificate is the path of the certificate adoption installs."""
    return (
        *_check_compatibility(server, target),
        *_check_replication_access(server, certificate, accepted),
        *_check_standby_settings(server, target),
        *_check_acceptable_risks(server, target, accepted),
    )


def _check_compatibility(server: StandaloneServerState, target: TargetCluster) -> Iterator[str]:
    if server.version != target.version:
        yield (
            f"The server runs PostgreSQL {server.version}, but the cluster uses {target.version}. Upgrade the server with pg_upgrade first"
        )
    if server.replica:
        yield "The server is a replica. Adopt its primary instead"
    if server.tablespaces:
        yield f"The server uses tablespaces {', '.join(server.tablespaces)}. Move their tables to pg_default first"


def _check_replication_access(
    server: StandaloneServerState, certificate: str, accepted: Collection[str]
) -> Iterator[str]:
    settings = server.settings
    if settings["listen_addresses"].strip() in ("", "localhost", "127.0.0.1", "::1"):
        yield (
            f"listen_addresses is '{settings['listen_addresses']}', so replicas cannot connect. Set it to '*' and restart the server "
            "during a maintenance window"
        )
    if settings["wal_level"] == "minimal":
        yield "wal_level is minimal. Set it to replica and restart the server"
    if settings["ssl"] != "on":
        yield "ssl is off. Enable it and reload the server"
    if settings["ssl_cert_file"] not in (SNAKEOIL, certificate) and "certificate" not in accepted:
        yield (
            f"Clients may rely on the certificate {settings['ssl_cert_file']}, which would be replaced by one from the cluster's CA "
            "(override with adopt_accept: certificate)"
        )
    if settings["password_encryption"] != "scram-sha-256":
        yield f"password_encryption is {settings['password_encryption']}. Set it to scram-sha-256 and reload the server"
    if server.replicator is not None and not server.replicator.startswith(MANAGED_MARKER):
        yield "A user named replicator already exists, and its password would be overwritten. Rename that user"


def _check_standby_settings(server: StandaloneServerState, target: TargetCluster) -> Iterator[str]:
    for name in STANDBY_MINIMUM_SETTINGS:
        source_value, target_value = int(server.settings[name]), int(target.settings.get(name, UNDECLARED))
        if source_value > target_value:
            yield f"{name} is {source_value} on the server but only {target_value} in the cluster. Increase it in the inventory to match"
    missing = parse_library_names(server.settings["shared_preload_libraries"]) - parse_library_names(
        target.settings.get("shared_preload_libraries", "")
    )
    if missing:
        yield (
            f"shared_preload_libraries includes {', '.join(sorted(missing))}, which the cluster does not load. Update "
            "patroni_parameters and install the required packages on the hosts"
        )


def _check_acceptable_risks(
    server: StandaloneServerState, target: TargetCluster, accepted: Collection[str]
) -> Iterator[str]:
    unlogged = [f"{count} in {database}" for database, count in sorted(server.unlogged.items())]
    collated = sorted(name for name, version in server.collations.items() if target.glibc and version != target.glibc)
    affected = {
        "unlogged": unlogged,
        "altered": server.altered,
        "md5": server.md5,
        "slots": server.slots,
        "collation": collated,
    }
    for keyword, names in affected.items():
        if names and keyword not in accepted:
            risk = _RISKS[keyword].format(names=", ".join(names), glibc=target.glibc)
            yield f"{risk} (override with adopt_accept: {keyword})"


def parse_control_data(text: str) -> tuple[str, str]:
    """Parse the cluster state and latest checkpoint LSN from pg_controldata output (LC_ALL=C)."""
    found = dict(re.findall(r"^(Database cluster state|Latest checkpoint location): +(.+)$", text, re.MULTILINE))
    return found.get("Database cluster state", ""), found.get("Latest checkpoint location", "")


def replace_managed_hba_block(text: str, lines: Collection[str]) -> str:
    """Return pg_hba.conf content with the managed block at the top, replacing any previous block."""
    begin, end = f"# BEGIN {MANAGED_MARKER}", f"# END {MANAGED_MARKER}"
    rest = re.sub(rf"^{re.escape(begin)}\n.*?^{re.escape(end)}\n", "", text, flags=re.MULTILINE | re.DOTALL)
    return "\n".join([begin, *lines, end, ""]) + rest
