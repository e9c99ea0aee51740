# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Resolve the references created by model/secrets.py, generating any missing secrets."""

from __future__ import annotations

import os
import secrets
import string
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

from ansible.utils.display import Display

from ...module_utils.errors import OperationError
from ...module_utils.host.files.content import create_directories, create_file, fsync_path
from ..model.secrets import KEY
from ..model.variables import Variables
from . import store
from .rotation import plan_supplied_passwords

ALPHABET = string.ascii_letters + string.digits
LENGTH = 32
# Stands in for a secret in check mode until a real run has generated it.
PLACEHOLDER = "MadeByTheFirstRealRun"
MAY_CREATE = "__may_create_secrets"


def read_or_create_secret(
    directory: str, name: str, length: int = LENGTH, *, check_mode: bool = False, may_create: bool = True
) -> str:
    """Return a secret, which is generated with the given number of characters if its file does not exist.

    Raises ValueError if the name is not a plain file name, if the file is empty, or if it is missing and may not be created.
    Raises OperationError if the secret store cannot be opened or saved.
    """
    if name != os.path.basename(name) or name.startswith(".") or not name:
        raise ValueError(
            f"Invalid secret name {name!r}. Use a file name that does not contain a slash or start with a dot."
        )
    located = store.locate(directory)
    path = str(located / name)
    with store.lock_store():
        exists = os.path.exists(path)
    if not exists:
        if not may_create:
            raise ValueError(
                f"The secret {name} is missing from {directory} and from the secret store. Secrets are generated only by site.yml. "
                "Run it if this is a new cluster or user. Otherwise, see docs/runbooks/secrets-directory.md."
            )
        if check_mode:
            return (PLACEHOLDER * length)[:length]
        with store.change_secrets(located):
            store.create_secrets_directory(str(located))
            _write_file_if_absent(path, _generate_secret(length))
    value = Path(path).read_text(encoding="utf-8").strip()
    if not value:
        raise ValueError(f"The file {path} is empty. Write the secret to it, or delete it to generate a new one.")
    return value


def create_passphrase_file(path: str) -> None:
    """Write a new passphrase for the secret store to a private file, unless that exists. Raises OSError."""
    create_directories(os.path.dirname(os.path.abspath(path)), 0o700)
    _write_file_if_absent(os.path.abspath(path), _generate_secret(LENGTH))


def record_supplied_passwords(directory: Path, passwords: Mapping[str, object]) -> list[str]:
    """Remember the passwords that the inventory sets, and keep the old value of a changed one as after a rotation's switch.

    Returns the changed names. Call this within store.change_secrets. Raises OSError.
    """
    files = {name: content.decode(errors="surrogateescape") for name, content in store.read_files(directory).items()}
    changes = plan_supplied_passwords({name: str(value) for name, value in passwords.items()}, files)
    store.write_files(directory, {name: text.encode(errors="surrogateescape") for name, text in changes.items()})
    if changed := [name for name in passwords if f"{name}.previous" in changes]:
        Display().warning(
            f"The inventory has new values for {', '.join(changed)}. Valkey accepts old passwords until you run rotate_passwords.yml"
            " with rotate_passwords_finish=true."
        )
    return changed


def _generate_secret(length: int) -> str:
    return "".join(secrets.choice(ALPHABET) for _position in range(length))


def get_secret_creation_options(task_vars: Mapping[str, Any]) -> dict[str, bool]:
    """Return the keyword arguments of read_or_create_secret for a task.

    Only a run that has passed the preflight creates secrets, or a task that needs no hosts and sets MAY_CREATE.
    """
    may_create = "__preflight_verdict" in task_vars or MAY_CREATE in task_vars
    return {"check_mode": task_vars.get("ansible_check_mode", False), "may_create": may_create}


def _write_file_if_absent(path: str, value: str) -> None:
    """Create a file, unless a concurrent writer is first."""
    try:
        create_file(path, value + "\n", mode=0o600)
    except FileExistsError:
        # A host may start using the secret before the other writer has flushed the directory.
        fsync_path(os.path.dirname(path))


class SecretResolver:
    """The secrets that a task on one host can read."""

    def __init__(self, loader: Any, task_vars: Mapping[str, Any]) -> None:
        self._loader, self._task_vars = loader, task_vars

    @cached_property
    def _host_variables(self) -> Variables:
        return Variables(self._loader, self._task_vars)

    @property
    def _secrets_dir(self) -> str:
        return str(self._host_variables["cluster_secrets_dir"])

    def resolve_refs(self, value: Any) -> Any:
        """Return a copy of a part of a plan with every reference replaced. Raises OperationError."""
        if isinstance(value, Mapping):
            if KEY not in value:
                return {key: self.resolve_refs(inner) for key, inner in value.items()}
            try:
                return getattr(self, f"_resolve_{value[KEY]}_ref")(value)
            except (OSError, ValueError) as error:
                raise OperationError(f"secret: {error}") from error
        if not isinstance(value, list):
            return value
        revealed: list[Any] = []
        for item in value:
            found = self.resolve_refs(item)
            revealed += found if isinstance(found, list) and isinstance(item, Mapping) else [found]
        return revealed

    def _resolve_variable_ref(self, reference: Mapping[str, Any]) -> Any:
        value: Any = self._host_variables[reference["name"]]
        for step in reference["path"]:
            value = (value if isinstance(value, Mapping) else {entry["name"]: entry for entry in value}).get(step)
            if value is None:
                return reference["default"]
        return value

    def _resolve_generated_ref(self, reference: Mapping[str, Any]) -> str:
        return read_or_create_secret(
            self._secrets_dir, reference["name"], **get_secret_creation_options(self._task_vars)
        )

    def _resolve_existing_files_ref(self, reference: Mapping[str, Any]) -> list[str]:
        paths = (store.locate(self._secrets_dir) / name for name in reference["names"])
        # NAME.previous has one line for each change of a password in the inventory.
        return [
            line for path in paths if path.is_file() for line in path.read_text(encoding="utf-8").strip().split("\n")
        ]

    def _resolve_if_exists_ref(self, reference: Mapping[str, Any]) -> Any:
        return self.resolve_refs(reference["then" if self._resolve_existing_files_ref(reference) else "otherwise"])

    def _resolve_secret_names_ref(self, _reference: Mapping[str, Any]) -> list[str]:
        files = (path for path in store.locate(self._secrets_dir).glob("[!.]*") if path.is_file())
        return sorted(path.name for path in files if path.suffix not in (".next", ".previous"))

    def _resolve_store_digest_ref(self, _reference: Mapping[str, Any]) -> str:
        return store.read_digest()
