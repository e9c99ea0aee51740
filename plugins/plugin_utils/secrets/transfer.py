# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Move secrets between the open store and other places on the controller."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from ...module_utils.errors import OperationError
from ...module_utils.host.files.content import read_text
from ..model.secrets import APPLICATIONS
from ..tls.common_name import COMMON_NAME_LIMIT
from . import resolver, revisions, rotation, store

# Release 0.3 could encrypt the CA keys with this environment variable.
CA_PASSPHRASE = "HOLDFAST_CA_PASSPHRASE"
# What a standby cluster has in common with its source. A CA's files also disappear, when a rotation finishes.
SHARED_CA_FILES = ("tls/*ca.crt", "tls/*ca.key*")
SHARED_FILES = ("postgresql_*", "pgbouncer", *SHARED_CA_FILES)


def read_plain_files(cluster: str, directory: str, tls_dir: str) -> dict[str, tuple[Path, bytes]]:
    """Return the path and content of each unencrypted secret by its name in the store. tls_dir may be empty.

    Raises OperationError if the certificates are also those of another cluster, and OSError.
    """
    found = store.read_files(Path(directory), "[!.]*")
    files = {name: (Path(directory, name), text) for name, text in found.items() if not name.startswith(store.FILE)}
    if not (found := store.read_files(Path(tls_dir)) if tls_dir else {}):
        return files
    # Imported lazily, because every playbook calls this function and the package is slow to load.
    from ..tls import certificates  # noqa: PLC0415

    clusters = set()
    for name, content in found.items():
        if b"BEGIN ENCRYPTED PRIVATE KEY" in content and os.environ.get(CA_PASSPHRASE):
            try:
                key = certificates.parse_private_key(content, os.fsencode(os.environ[CA_PASSPHRASE]))
            except OperationError:
                raise OperationError(f"Cannot decrypt {tls_dir}/{name}", f"Correct {CA_PASSPHRASE}") from None
            found[name] = certificates.encode_key_pem(key)
        # A damaged certificate is of no use to any cluster.
        with contextlib.suppress(ValueError):
            clusters |= certificates.read_subject_organizations(content) if name.startswith("hosts/") else set()
    if others := ", ".join(sorted(clusters - {cluster[:COMMON_NAME_LIMIT]})):
        raise OperationError(
            f"{tls_dir} is also used by the cluster {others}, and its files would be moved into the secret store of {cluster}",
            "Give each cluster its own directory. If they share a CA, copy the directory and delete the other cluster's hosts from it",
        )
    return files | {f"tls/{name}": (Path(tls_dir, name), content) for name, content in found.items()}


def add_plain_files(
    state: store.StoreState, tls_dir: str, passwords: Sequence[bytes]
) -> tuple[store.StoreState, list[str]]:
    """Add the files in the secrets directory to the open store. Saving the store then deletes them.

    If any differ from the store, the directory is outdated and is ignored. Returns the new state and the names that differ.
    """
    # The operator may keep a vault password or an SSH key there. A password has a single line.
    plain = {
        name: (path, content)
        for name, (path, content) in read_plain_files(state.cluster, state.directory, tls_dir).items()
        if content.strip() not in passwords
        and (name.startswith(("tls/", APPLICATIONS)) or b"\n" not in content.strip())
    }
    stored = store.read_files(store.FILES) if plain else {}
    if stale := sorted(name for name, (_path, content) in plain.items() if stored.get(name, content) != content):
        return state, stale
    store.write_files(store.FILES, {name: content for name, (_path, content) in plain.items()})
    return replace(state, plain_files=[str(path) for path, _content in plain.values()]), []


def apply_options(options: Mapping[str, Any], *, check_mode: bool) -> list[str]:
    """Apply the options of secrets.yml to the open store, and return the changes. Raises OperationError and OSError."""
    state, stored = store.require_state(), store.read_files(store.FILES)
    source = Path(options["secrets_import"]).expanduser().absolute()
    imported = plan_import(state.cluster, source, stored) if options["secrets_import"] else {}
    require_strong_new_passwords(imported)
    replaced = ", ".join(sorted(imported.keys() & stored.keys()))
    if replaced and not check_mode and options["confirm_secrets"] != state.cluster:
        raise OperationError(
            f"The import would replace {replaced}", f"To confirm, add -e confirm_secrets={state.cluster}"
        )
    destination = Path(options["secrets_export_dir"] or f"{state.directory}/export").expanduser().absolute()
    if destination == Path(state.directory):
        raise OperationError(
            "secrets_export_dir is cluster_secrets_dir, whose files are imported", "Choose another directory"
        )
    files = {name: content for name, content in {**stored, **imported}.items() if content is not None}
    exported = plan_export(destination, options["secrets_export"], files)
    path = os.path.expanduser(options["secrets_new_passphrase_file"])
    if path and Path(path).absolute().is_relative_to(state.directory):
        raise OperationError(
            "secrets_new_passphrase_file is in cluster_secrets_dir, next to the store", "Choose another directory"
        )
    changes = _change_passphrase(path, check_mode=check_mode) if path else []
    changes += [*(f"import {name}" for name in imported), *(f"export {destination / name}" for name in exported)]
    # The first passphrase is only generated. site.yml imports the files of release 0.3 once its preflight has accepted them.
    if check_mode or not files or (path and not state.content and not imported and not exported):
        return changes
    store.replace_files(store.FILES, files)
    changes += ["save the secret store"] * store.save_store(state)
    if exported:
        store.write_files(destination, exported)
    return changes


def require_strong_new_passwords(files: Mapping[str, bytes | None]) -> None:
    """Raise OperationError if a password that is supplied for the next rotation is weak. It could not be removed from the store."""
    new = {
        name: text for name, text in files.items() if text is not None and name.endswith(".next") and "/" not in name
    }
    rotation.require_strong_passwords({name: text.decode(errors="replace").strip() for name, text in new.items()})


def plan_import(cluster: str, source: Path, stored: Mapping[str, bytes]) -> dict[str, bytes | None]:
    """Return the new contents by name, with None for a file to delete. Raises OperationError and OSError.

    source is a directory of unencrypted files, or another site's store, of which only the SHARED_FILES are taken.
    """
    files: dict[str, bytes | None]
    if source.is_file():
        files = dict.fromkeys(select_files(stored, SHARED_CA_FILES))
        files |= select_files(store.read_store_file(source).files, SHARED_FILES)
    else:
        files = {name: one[1] for name, one in read_plain_files(cluster, str(source), str(source / "tls")).items()}
    if not any(files.values()):
        raise OperationError(
            f"secrets_import is {source}, which has no secrets", "Specify a directory of files or a secret store"
        )
    return {name: content for name, content in files.items() if stored.get(name) != content}


def plan_export(directory: Path, patterns: Sequence[str], stored: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the matching files that a directory lacks or has with other content. Raises OperationError if a pattern has no match."""
    if unknown := [pattern for pattern in patterns if not select_files(stored, [pattern])]:
        names = ", ".join(name for name in sorted(stored) if not name.startswith(("tls/hosts/", "supplied/")))
        raise OperationError(f"No secret matches {', '.join(unknown)} in secrets_export", f"Choose from {names}")
    existing = store.read_files(directory)
    return {name: content for name, content in select_files(stored, patterns).items() if existing.get(name) != content}


def select_files(files: Mapping[str, bytes], patterns: Sequence[str]) -> dict[str, bytes]:
    """Return the files whose names match a shell pattern, in which `*` also matches a slash."""
    return {name: content for name, content in files.items() if any(fnmatchcase(name, one) for one in patterns)}


def _change_passphrase(path: str, *, check_mode: bool) -> list[str]:
    """Use the passphrase in a file, which is generated if it is missing, from the next revision on. Return the changes."""
    changes = [] if os.path.exists(path) else [f"generate a passphrase in {path}"]
    if changes and check_mode:
        return changes
    if changes:
        resolver.create_passphrase_file(path)
    if not revisions.is_strong_passphrase(passphrase := read_text(path).strip().encode()):
        raise OperationError(
            f"{path} does not contain a random passphrase of at least {revisions.MIN_PASSPHRASE_LENGTH} characters",
            "Specify a file that does not exist, to have one generated",
        )
    if check_mode and passphrase != store.PASSPHRASE.read_bytes():
        changes.append("change the passphrase")
    if not check_mode:
        store.PASSPHRASE.write_bytes(passphrase)
    return changes
