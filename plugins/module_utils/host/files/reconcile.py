# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reconcile local files and directories with their desired state."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Callable
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ...errors import OperationError
from .content import create_directories, replace_file, set_permissions
from .observe import read_actual_file_state
from .state import DesiredFileState, FileDifference, compare_file_states, format_file_diff, parse_mode

# ansible-core 2.22 masks the stripped value of a no_log option in all later output, so a file that holds the cluster's name or an
# address would hide it in every message (findings/ansible_no_log_masks_later_output.sh). Content with this suffix matches nothing.
END_OF_CONTENT = "\0"
FILE_SPEC = {
    "path": {"type": "path", "required": True},
    "content": {"type": "str", "no_log": True},
    "owner": {"type": "str", "default": "root"},
    "group": {"type": "str"},
    "mode": {"type": "str"},
    "sensitive": {"type": "bool", "default": False},
    "validate": {"type": "list", "elements": "str"},
}


def parse_desired_file(params: dict) -> DesiredFileState:
    """Convert an element of the `files` option to a DesiredFileState. Raises OperationError if the mode is not octal."""
    is_directory = params["content"] is None
    try:
        mode = parse_mode(params["mode"] or ("0755" if is_directory else "0644"))
    except ValueError as error:
        raise OperationError(f"{params['path']}: {error}", "Correct the mode option.") from error
    owner = params["owner"]
    content = None if is_directory else params["content"].removesuffix(END_OF_CONTENT)
    return DesiredFileState(params["path"], content, owner, params["group"] or owner, mode, params["sensitive"])


def resolve_owner_ids(desired: DesiredFileState) -> tuple[int, int]:
    """Return the UID and GID. Raises OperationError if the user or group does not exist."""
    try:
        return pwd.getpwnam(desired.owner).pw_uid, grp.getgrnam(desired.group).gr_gid
    except KeyError as error:
        raise OperationError(
            f"Cannot set the owner of {desired.path} to {desired.owner}:{desired.group}: the user or group does not exist",
            "First install the package that creates this user.",
        ) from error


def apply_desired_file(desired: DesiredFileState, difference: FileDifference, validate: Callable[[str], None]) -> None:
    """Apply the desired state to one path. `validate` validates the new file and raises OperationError to reject it.

    Raises OperationError or OSError.
    """
    if difference.blocker:
        raise OperationError(f"{desired.path}: {difference.blocker}", "Move or delete it, then rerun the playbook.")
    user, group = resolve_owner_ids(desired)
    create_directories(os.path.dirname(desired.path))
    if desired.content is None:
        _create_directory(desired, user, group)
    elif difference.needs_rewrite:
        replace_file(desired.path, desired.content, mode=desired.mode, uid=user, gid=group, validate=validate)
    else:
        set_permissions(desired.path, mode=desired.mode, uid=user, gid=group)


def _create_directory(desired: DesiredFileState, user: int, group: int) -> None:
    if not os.path.isdir(desired.path):
        os.mkdir(desired.path, 0o700)
    set_permissions(desired.path, mode=desired.mode, uid=user, gid=group)


def build_file_validator(module: AnsibleModule, path: str, command: list[str] | None) -> Callable[[str], None]:
    """Return a callback that runs the `validate` command, if any, on the temporary file for `path`."""

    def validate_file(temporary: str) -> None:
        if not command:
            return
        code, output, errors = module.run_command([argument.replace("%s", temporary) for argument in command])
        if code:
            found = f"{command[0]} rejected the new content: {(errors or output).strip()}"
            raise OperationError(f"{path}: {found}", "The file was not changed.")

    return validate_file


def reconcile_files(module: AnsibleModule, elements: list[dict[str, Any]]) -> dict[str, Any]:
    """Write the files that differ, except in check mode. Raises OperationError and OSError.

    Each element follows FILE_SPEC. Returns `changed`, `changed_paths`, `reasons` and `diff`.
    """
    desired_files = [parse_desired_file(element) for element in elements]
    validators = {
        desired.path: build_file_validator(module, desired.path, element["validate"])
        for desired, element in zip(desired_files, elements, strict=True)
    }
    before = {desired.path: read_actual_file_state(desired.path) for desired in desired_files}
    differences = {desired.path: compare_file_states(desired, before[desired.path]) for desired in desired_files}
    changing = [desired for desired in desired_files if differences[desired.path]]
    if not module.check_mode:
        for desired in changing:
            apply_desired_file(desired, differences[desired.path], validators[desired.path])
    texts = [format_file_diff(desired, before[desired.path], differences[desired.path]) for desired in changing]
    return {
        "changed": bool(changing),
        "changed_paths": [desired.path for desired in changing],
        "reasons": {desired.path: list(differences[desired.path].reasons) for desired in changing},
        "diff": [{"prepared": text} for text in texts],
    }
