# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Extract secrets from a host's configuration files, keyed by their file names on the controller. No I/O.

A service that only checks a password stores a verifier instead. The verifier is then used as the secret, so the password stays valid
and remains known only to its owner.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from yaml import safe_load

from ...module_utils.errors import OperationError
from ...module_utils.postgresql import scram
from ...module_utils.valkey.host.config import parse_config

NamedSecrets = Iterable[tuple[str, Any]]

VALKEY_CONFIG = re.compile(r"/etc/valkey/valkey-\d+\.conf")

# Names come from the host and become file names on the controller, so they must be validated.
_NAME = re.compile(r"\w[^/\x00-\x1f\x7f]*")
_WORDS = re.compile(r'"((?:[^"]|"")*)"')
_PASSPHRASE = re.compile(r"^# (\S+)$(?:\n(?!#).*)*?\nrepo\d+-cipher-pass=(.+)$", re.MULTILINE)


def is_same_secret(stored: str, found: str) -> bool:
    """Return whether a host's value matches the stored secret as plain text, a Valkey hash or a PostgreSQL verifier."""
    return found in (stored, f"#{hashlib.sha256(stored.encode()).hexdigest()}") or scram.is_password_match(
        found, stored
    )


def extract_secrets(
    files: Mapping[str, str], valkey_users: Iterable[str] = (), verifiers: Iterable[tuple[str, str]] = ()
) -> dict[str, str]:
    """Return the secrets found in a host's files.

    files maps paths to contents. valkey_users lists the users whose passwords are stored on the controller.
    verifiers has the names and verifiers of PostgreSQL users. Raises OperationError if a secret's name is not a valid file name.
    """
    users = frozenset(valkey_users)
    readers: dict[str, Callable[[str], NamedSecrets]] = {
        "/etc/patroni/config.yml": _parse_patroni_secrets,
        "/etc/pgbouncer/userlist.txt": _parse_pgbouncer_secrets,
        "/etc/pgbackrest.conf": _parse_pgbackrest_secrets,
        "/etc/holdfast/kept-secrets.json": lambda text: json.loads(text).items(),
        "/etc/holdfast/backup.json": _parse_backup_secrets,
        "/etc/holdfast/valkey-respread.json": lambda text: [("valkey_respread", json.loads(text).get("password"))],
        "/etc/holdfast/holdfast-metrics.json": lambda text: [
            ("valkey_watcher", json.loads(text).get("valkey", {}).get("password"))
        ],
        # The same password is listed under each instance's address.
        "/etc/holdfast/valkey-exporter.json": lambda text: (
            ("valkey_monitor", password) for password in json.loads(text).values()
        ),
        "/etc/valkey/users.acl": lambda text: _parse_valkey_user_hashes(text, users),
    }
    found = {f"postgresql_user_{name}": verifier for name, verifier in verifiers}
    for path, text in files.items():
        read = _parse_valkey_secrets if VALKEY_CONFIG.fullmatch(path) else readers.get(path)
        found.update({name: str(value) for name, value in (read(text) if read else ()) if value})
    invalid = [name for name in found if not _NAME.fullmatch(name)]
    if invalid:
        raise OperationError(
            f"The host has a secret named {invalid[0]!r}, which is not a valid file name",
            "Correct the name in the host's configuration files.",
        )
    return found


def _parse_patroni_secrets(text: str) -> NamedSecrets:
    settings = safe_load(text)
    yield "etcd_patroni", settings["etcd3"].get("password")
    yield "patroni", settings.get("restapi", {}).get("authentication", {}).get("password")
    logins = settings["postgresql"]["authentication"]
    for section in ("superuser", "replication", "rewind"):
        yield f"postgresql_{section}", logins[section].get("password")


def _parse_pgbouncer_secrets(text: str) -> NamedSecrets:
    for line in text.splitlines():
        words = [word.replace('""', '"') for word in _WORDS.findall(line)]
        if words[:1] in (["pgbouncer"], ["pgbouncer_console"]):
            yield words[0], words[1]


def _parse_pgbackrest_secrets(text: str) -> NamedSecrets:
    for name, passphrase in _PASSPHRASE.findall(text):
        yield f"pgbackrest_{name}", passphrase


def _parse_backup_secrets(text: str) -> NamedSecrets:
    settings = json.loads(text)
    yield "postgresql_dump", settings.get("postgresql", {}).get("password")
    yield "valkey_backup", settings.get("valkey", {}).get("password")
    for target in settings.get("offsite", ()):
        yield f"offsite_{target['name']}", target.get("crypt_password") or target.get("digest_key")


def _parse_valkey_secrets(text: str) -> NamedSecrets:
    settings = parse_config(text)
    yield "valkey_replication", settings.get("primaryauth") or settings.get("masterauth")


def _parse_valkey_user_hashes(text: str, users: frozenset[str]) -> NamedSecrets:
    for line in text.splitlines():
        words = line.split()
        if words[:1] == ["user"] and words[1] in users:
            yield f"valkey_user_{words[1]}", next((word for word in words if word.startswith("#")), None)
