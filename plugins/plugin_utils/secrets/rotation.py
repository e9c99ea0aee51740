# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The changes that a password rotation makes to the secret store. No I/O.

NAME is the current password, NAME.next the new one, and NAME.previous the old one. The servers accept all that exist, so a rotation can
be interrupted between any two changes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import PurePath
from typing import Literal, NamedTuple

from ...module_utils.errors import OperationError
from ..grammar.definitions import USER_PASSWORD
from ..grammar.matching import find_violations
from ..grammar.table import select_secret_grammar
from ..model.secrets import SUPPLIED
from ..model.settings import SYNTAX
from ..preflight.variables import find_secret_weakness


class SecretFileChange(NamedTuple):
    """An operation on the file `target`."""

    verb: Literal["generate", "copy", "move", "delete"]
    target: str
    source: str = ""


def plan_secret_file_changes(
    step: str, names: Sequence[str], selected: Collection[str], files: Collection[str]
) -> tuple[list[SecretFileChange], str]:
    """Return the ordered changes for a step (begin, switch or finish) and a notice for the operator. Raises OperationError.

    names lists an engine's secrets, selected the secrets to rotate, and files the contents of the directory.
    """
    new, old = ([name for name in names if f"{name}.{suffix}" in files] for suffix in ("next", "previous"))
    if step == "switch":
        # Copy first, so that applications using the old password can connect throughout.
        copies = [SecretFileChange("copy", f"{name}.previous", name) for name in new]
        return [*copies, *(SecretFileChange("move", name, f"{name}.next") for name in new)], ""
    if step == "finish":
        if new:
            raise OperationError(
                f"Nothing was changed. The new passwords for {', '.join(new)} are not active yet",
                "Run the playbook without rotate_passwords_finish first, then update your applications with the new passwords.",
            )
        # Users may have been removed from the inventory in the meantime.
        prefix = "valkey_user_" if "valkey_admin" in names else "postgresql_user_"
        left = (name for name in files if name.startswith(prefix) and name.endswith((".next", ".previous")))
        deleted = dict.fromkeys([*(f"{name}.previous" for name in old), *sorted(left)])
        return [SecretFileChange("delete", name) for name in deleted], "" if deleted else "No rotation is in progress."
    # A secret without a file comes from the inventory. An existing NAME.next stays, because servers may accept it already.
    missing = [name for name in names if name in selected and name in files and name not in (*new, *old)]
    if old and missing and not new:
        raise OperationError(
            f"The previous rotation is unfinished and does not include {', '.join(missing)}, which cannot be rotated yet",
            "Finish it with rotate_passwords_finish=true, then rerun the playbook. If it was interrupted, first rerun it with the same"
            " rotate_passwords_users.",
        )
    if old:
        return [], (
            f"Resuming the previous rotation because the old passwords for {', '.join(old)} are still valid. No new passwords were"
            " generated. Finish this rotation with rotate_passwords_finish=true before starting a new one."
        )
    return [SecretFileChange("generate", f"{name}.next") for name in missing], ""


def plan_supplied_passwords(passwords: Mapping[str, str], files: Mapping[str, str]) -> dict[str, str]:
    """Return the files to write for the passwords that the inventory sets, by secret name. files has the contents of the store."""
    changes = {}
    for name, password in passwords.items():
        generated = files.get(name, "").strip()
        old = files.get(f"{SUPPLIED}/{name}", "").strip() or generated
        if password == old:
            continue
        # An inventory can also look up the generated secret, which is rotated like any other.
        changes[f"{SUPPLIED}/{name}"] = "" if password == generated else f"{password}\n"
        if old:
            changes[f"{name}.previous"] = f"{files.get(f'{name}.previous', '')}{old}\n"
    return changes


def require_strong_passwords(passwords: Mapping[str, object]) -> None:
    """Raise OperationError if list_weak_passwords finds any."""
    if weak := list_weak_passwords(passwords):
        raise OperationError("; ".join(weak), "Use a stronger password, or delete the file to have one generated")


def list_weak_passwords(passwords: Mapping[str, object]) -> list[str]:
    """Describe each password that the preflight would reject, without showing it. Keys are variable names, paths or descriptions."""
    faults = {}
    for name, password in passwords.items():
        is_file = name.endswith(".next")
        grammar = select_secret_grammar(PurePath(name).stem) if is_file else SYNTAX.get(name, USER_PASSWORD)
        invalid = (f"{one.found}, expected {one.expected}" for one in find_violations(name, password, grammar))
        faults[name] = find_secret_weakness(password, [name]) or next(invalid, "")
    return [f"{name}: found {fault}" for name, fault in faults.items() if fault]
