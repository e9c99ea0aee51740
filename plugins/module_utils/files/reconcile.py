# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Brings files and folders on this host to their wishes."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Callable
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.holdfast.persistence.plugins.module_utils.files.content import (
    give,
    make_folders,
    replace_file,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.files.disk import read
from ansible_collections.holdfast.persistence.plugins.module_utils.files.state import (
    Difference,
    FileWish,
    compare,
    parse_mode,
    show,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal

FILE = {
    "path": {"type": "path", "required": True},
    "content": {"type": "str", "no_log": True},
    "owner": {"type": "str", "default": "root"},
    "group": {"type": "str"},
    "mode": {"type": "str"},
    "sensitive": {"type": "bool", "default": False},
    "validate": {"type": "list", "elements": "str"},
}


def to_wish(params: dict) -> FileWish:
    """Return the wish of one element of the option files. Raises Refusal for a mode that is not octal."""
    is_folder = params["content"] is None
    try:
        mode = parse_mode(params["mode"] or ("0755" if is_folder else "0644"))
    except ValueError as error:
        raise Refusal(f"{params['path']}: {error}", "Correct the option mode") from error
    owner = params["owner"]
    return FileWish(params["path"], params["content"], owner, params["group"] or owner, mode, params["sensitive"])


def ids(wish: FileWish) -> tuple[int, int]:
    """Return the numbers of owner and group. Raises Refusal where the host does not know them."""
    try:
        return pwd.getpwnam(wish.owner).pw_uid, grp.getgrnam(wish.group).gr_gid
    except KeyError as error:
        raise Refusal(
            f"{wish.path}: its owner should be {wish.owner}:{wish.group}, which this host does not know",
            "Install the package that brings this user first",
        ) from error


def write(wish: FileWish, difference: Difference, judge: Callable[[str], None]) -> None:
    """Bring one path to its wish. judge raises Refusal where the file at a path may not be used.

    Raises Refusal or OSError.
    """
    if difference.blocker:
        raise Refusal(f"{wish.path}: {difference.blocker}", "Move it away and run again")
    user, group = ids(wish)
    make_folders(os.path.dirname(wish.path))
    if wish.content is None:
        _make_folder(wish, user, group)
    elif difference.rewrite:
        replace_file(wish.path, wish.content, mode=wish.mode, uid=user, gid=group, judge=judge)
    else:
        give(wish.path, mode=wish.mode, uid=user, gid=group)


def _make_folder(wish: FileWish, user: int, group: int) -> None:
    if not os.path.isdir(wish.path):
        os.mkdir(wish.path, 0o700)
    give(wish.path, mode=wish.mode, uid=user, gid=group)


def judge_of(module: AnsibleModule, path: str, command: list[str] | None) -> Callable[[str], None]:
    """Return what runs the command of the option validate, if any, for a temporary file that is to become path."""

    def judge(temporary: str) -> None:
        if not command:
            return
        code, output, errors = module.run_command([argument.replace("%s", temporary) for argument in command])
        if code:
            found = f"{command[0]} refuses the new content: {(errors or output).strip()}"
            raise Refusal(f"{path}: {found}", "The file stays as it was")

    return judge


def keep_files(module: AnsibleModule, elements: list[dict[str, Any]]) -> dict[str, Any]:
    """Compare, and write where not in check mode. Raises Refusal and OSError.

    Parameters: elements, each with the options of FILE. Returns what the module `files` does.
    """
    wishes = [to_wish(element) for element in elements]
    judges = {
        wish.path: judge_of(module, wish.path, element["validate"])
        for wish, element in zip(wishes, elements, strict=True)
    }
    before = {wish.path: read(wish.path) for wish in wishes}
    differences = {wish.path: compare(wish, before[wish.path]) for wish in wishes}
    changing = [wish for wish in wishes if differences[wish.path]]
    if not module.check_mode:
        for wish in changing:
            write(wish, differences[wish.path], judges[wish.path])
    texts = [show(wish, before[wish.path], differences[wish.path]) for wish in changing]
    return {
        "changed": bool(changing),
        "changed_paths": [wish.path for wish in changing],
        "reasons": {wish.path: list(differences[wish.path].reasons) for wish in changing},
        "diff": [{"prepared": text} for text in texts],
    }
