# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Translates entries of pgbackrest_repositories into pgBackRest's options (https://pgbackrest.org/configuration.html). No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

RepositoryEntry = Mapping[str, Any]

SFTP_DIRECTORY = "/etc/pgbackrest-sftp"


def build_sftp_files(entry: RepositoryEntry) -> dict[str, Any]:
    """Return the contents of the files that an SFTP repository needs, by path. Its key_directory replaces SFTP_DIRECTORY."""
    directory = entry.get("key_directory", SFTP_DIRECTORY)
    names = ("private_key", "known_hosts") if entry["type"] == "sftp" else ()
    return {f"{directory}/repo{entry['number']}_{name}": entry[name] for name in names}


def build_storage_options(entry: RepositoryEntry) -> dict[str, Any]:
    """Return the options, without the prefix `repoN-`, that connect to an object store or an SFTP server. Other types have none."""
    kind, values = entry["type"], {"key_type": "shared", "uri_style": "host", "port": 443, **entry}
    if kind == "sftp":
        key, known_hosts = build_sftp_files(entry)
        server = {"host": entry["endpoint"], "host-port": entry.get("port", 22), "host-user": entry["user"]}
        # pgBackRest requires a hash type even if it compares no fingerprint.
        files = {"private-key-file": key, "known-host": known_hosts, "host-key-hash-type": "sha256"}
        return {f"sftp-{name}": value for name, value in (server | files).items()}
    if kind not in ("s3", "azure"):
        return {}
    keys = ("bucket", "endpoint", "region") if kind == "s3" else ("account", "container")
    names = {key: f"{kind}-{key.replace('_', '-')}" for key in (*keys, "key_type", "key", "key_secret", "uri_style")}
    if kind == "azure":
        del names["key_secret"]
        names["endpoint"] = "storage-host"
    names |= {"port": "storage-port", "ca_file": "storage-ca-file"}
    return {name: values[key] for key, name in names.items() if key in values}


def build_repository_env_vars(entries: Iterable[RepositoryEntry], **options: object) -> dict[str, str]:
    """Return the environment variables that configure these repositories without a configuration file.

    Each entry must include its `number` and `path`. options are additional pgBackRest options.
    """
    options |= {"config": "/dev/null", "log_level_file": "off"}
    for entry in entries:
        storage = build_storage_options(entry)
        own = {"type": entry["type"] if storage else "posix", "path": entry["path"], **storage}
        if entry.get("encrypt", True):
            own |= {"cipher-type": "aes-256-cbc", "cipher-pass": entry["passphrase"]}
        options |= {f"repo{entry['number']}-{name}": value for name, value in (own | entry.get("options", {})).items()}
    options |= {name: "y" if value else "n" for name, value in options.items() if isinstance(value, bool)}
    return {f"PGBACKREST_{name.upper().replace('-', '_')}": str(value) for name, value in options.items()}


def build_exclude_host_options(members: Mapping[int, Mapping[str, str]], down: Collection[int]) -> list[str]:
    """Return the command-line options that exclude the hosts in down. The others are renumbered because pg1 is mandatory.

    members contains the pgN-NAME options from the configuration file, keyed by N and NAME.
    """
    running = [options for number, options in members.items() if number not in down]
    arguments: list[str] = []
    for position, (number, old) in enumerate(members.items() if running else ()):
        new = running[position] if position < len(running) else {}
        arguments += [f"--pg{number}-{name}={value}" for name, value in new.items() if old.get(name) != value]
        arguments += [f"--reset-pg{number}-{name}" for name in old if name not in new]
    return arguments
