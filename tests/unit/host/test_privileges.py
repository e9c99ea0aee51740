# SPDX-License-Identifier: Apache-2.0
"""Test that root never follows symlinks when writing files or changing ownership in directories owned by service users."""

from __future__ import annotations

import ast
import os
import pwd
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files import privileges
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files.content import set_permissions

ROOT = Path(__file__).resolve().parents[3]
SOURCES = [
    *(ROOT / "plugins/module_utils").rglob("*.py"),
    *(ROOT / "plugins/modules").glob("*.py"),
    *(ROOT / "roles").glob("*/files/*.py"),
]
SCRIPTS = [
    path for path in (ROOT / "roles").glob("*/files/*") if path.is_file() and path.read_text().startswith("#!/bin/")
]
# Functions that follow a symlink when they write or change ownership, each with the reason why nobody else can create one there.
STORE = "operations in backup_dir run as the directory owner"
RUN = "/run/holdfast is root's"
IMPORT = "the state directory of an import is root's"
UTILS = "plugins/module_utils"
SAFE_WRITERS = {
    f"{UTILS}/backup/physical/snapshots.py: _copy_file": "the job checks that only root controls snapshot_path",
    f"{UTILS}/backup/scheduling/context.py: hold_host_lock": RUN,
    f"{UTILS}/backup/storage/store.py: create_partial_backup_dir": STORE,
    f"{UTILS}/backup/storage/store.py: log_deletion": STORE,
    f"{UTILS}/events/azure_download.py: _write_rows": "a descriptor, whose file is open",
    f"{UTILS}/events/compression.py: write_compressed_file": "backup_dir, or a directory specified by the operator",
    f"{UTILS}/host/files/privileges.py: chown_tree": "a descriptor, which was opened without following a link",
    f"{UTILS}/backup/valkey/temporary_server.py: TemporaryServer._start_process": RUN,
    f"{UTILS}/pgbackrest/temporary_client.py: open_pgbackrest_runner": "a new directory in /var/cache, to which only root can write",
    f"{UTILS}/bytecode.py: compile_with_cache": "a directory in /run to which only its owner has access",
    f"{UTILS}/host/agents/json_files.py: write_json": "each agent writes to a directory in /run that its own user owns",
    f"{UTILS}/host/kernel/reconcile.py: write_setting": "/proc/sys and /sys are the kernel's",
    f"{UTILS}/host/apt/probe.py: _create_apt_sandbox": "a private temporary directory",
    "plugins/modules/pgbouncer_pool.py: start_pause_unit": RUN,
    "plugins/modules/_service_apply.py: install_helper_build": "/usr/local/lib/holdfast is root's",
    "plugins/modules/_service_apply.py: write_build_files": "/etc and /usr/local are root's",
    f"{UTILS}/valkey_import/records.py: OwnedKeys._compact": IMPORT,
    f"{UTILS}/valkey_import/records.py: RecordFile.__init__": IMPORT,
    f"{UTILS}/valkey_import/records.py: RecordFile.append": IMPORT,
    f"{UTILS}/valkey_import/worker.py: start_worker": IMPORT,
    f"{UTILS}/valkey_import/worker.py: try_worker_lock": IMPORT,
    "plugins/modules/_postgresql_import.py: run": "a new temporary directory",
    "plugins/module_utils/backup/storage/secret_copies.py: provide_rclone": "/var/cache is root's",
    "plugins/modules/_failover_drill.py: start_writers": RUN,
    "plugins/modules/_run_lock.py: acquire_lock": RUN,
    "roles/patroni/files/patroni_follow.py: replace_private_file": "the program runs as postgres",
    "roles/patroni/files/patroni_guard.py: probe_directory": "the process runs as postgres",
}
OWNERSHIP_CALLS = {"chown", "chmod", "truncate"}
WRITE_FLAGS = {"O_CREAT", "O_TRUNC", "O_WRONLY", "O_RDWR", "O_APPEND"}
# With either flag, a symlink in place of the file is an error.
NO_FOLLOW_FLAGS = {"O_EXCL", "O_NOFOLLOW"}


def is_following_links(call: ast.Call) -> bool:
    """Return whether a call follows a symlink to write or to change ownership."""
    name = call.func.attr if isinstance(call.func, ast.Attribute) else getattr(call.func, "id", "")
    if name in OWNERSHIP_CALLS:
        return not any(word.arg == "follow_symlinks" for word in call.keywords)
    if name != "open":
        return False
    flags = {node.attr for node in ast.walk(call) if isinstance(node, ast.Attribute)}
    modes = [item.value for item in call.args[1:2] if isinstance(item, ast.Constant)]
    return bool(flags & WRITE_FLAGS and not flags & NO_FOLLOW_FLAGS) or any(
        isinstance(mode, str) and set(mode) & set("wax+") for mode in modes
    )


def is_privilege_drop(node: ast.AST) -> bool:
    """Return whether a block runs with the privileges of a directory's owner."""
    calls = [item.context_expr for item in node.items] if isinstance(node, ast.With) else []
    return any(isinstance(call, ast.Call) and getattr(call.func, "id", "").startswith("run_as_") for call in calls)


def find_unsafe_calls(node: ast.AST, within: str = "") -> Iterator[str]:
    """Give the functions in which root would follow a link."""
    if is_privilege_drop(node):
        return
    if isinstance(node, ast.FunctionDef | ast.ClassDef):
        within = f"{within}.{node.name}".lstrip(".")
    if isinstance(node, ast.Call) and is_following_links(node):
        yield within
    for child in ast.iter_child_nodes(node):
        yield from find_unsafe_calls(child, within)


def test_root_follows_links_only_in_its_own_directories() -> None:
    places = {
        f"{path.relative_to(ROOT)}: {place}"
        for path in SOURCES
        for place in find_unsafe_calls(ast.parse(path.read_text(encoding="utf-8")))
    }
    assert places == set(SAFE_WRITERS)


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.name)
def test_scripts_do_not_change_ownership_unsafely(path: Path) -> None:
    found = re.findall(r"^\s*((?:chown|chmod)\b.*)", path.read_text(encoding="utf-8"), re.MULTILINE)
    # Only root can create a link in /dev.
    assert found == (['chown postgres "$device"'] if path.name == "watchdog" else [])


@pytest.mark.parametrize(
    ("code", "follows_it"),
    [
        ("open(path, 'w')", True),
        ("open(path)", False),
        ("os.open(path, os.O_WRONLY | os.O_CREAT)", True),
        ("os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL)", False),
        ("os.chown(path, 1, 1)", True),
        ("os.chown(path, 1, 1, follow_symlinks=False)", False),
        ("os.fchown(descriptor, 1, 1)", False),
    ],
)
def test_calls_that_follow_links_are_detected(code: str, follows_it: bool) -> None:
    assert list(find_unsafe_calls(ast.parse(code))) == [""] * follows_it
    assert not list(find_unsafe_calls(ast.parse(f"with run_as_directory_owner(directory):\n    {code}")))


def test_permissions_are_never_set_through_a_link(tmp_path: Path) -> None:
    (tmp_path / "theirs").mkdir(mode=0o755)
    (tmp_path / "name").symlink_to(tmp_path / "theirs")
    with pytest.raises(OSError, match="name"):
        set_permissions(str(tmp_path / "name"), mode=0o700)
    set_permissions(str(tmp_path / "theirs"), mode=0o700)
    assert oct((tmp_path / "theirs").stat().st_mode & 0o777) == "0o700"


def test_first_non_root_owner_controls_the_path(monkeypatch: pytest.MonkeyPatch) -> None:
    owners = {"/": 0, "/var": 0, "/var/lib": 0, "/var/lib/postgresql": 105, "/var/lib/postgresql/17": 0}
    status = {path: os.stat_result((0, 0, 0, 0, uid, 0, 0, 0, 0, 0)) for path, uid in owners.items()}
    # pytest and the garbage collector's finalizers need the real functions.
    monkeypatch.setattr(privileges, "os", SimpleNamespace(path=os.path, lstat=status.get, stat=status.get))
    assert privileges.find_first_nonroot_owner("/var/lib") == 0
    assert privileges.find_first_nonroot_owner("/var/lib/postgresql") == 105
    assert privileges.find_first_nonroot_owner("/var/lib/postgresql/17") == 105


def test_root_does_not_follow_a_link_in_a_service_directory() -> None:
    """When the test runs as root, another user owns the directory. Otherwise, the file is not writable by the current user."""
    with tempfile.TemporaryDirectory() as place:
        os.chmod(place, 0o755)
        own, theirs = Path(place, "own"), Path(place, "theirs")
        own.write_text("untouched")
        own.chmod(0o400)
        theirs.mkdir()
        if os.geteuid() == 0:
            os.chown(theirs, pwd.getpwnam("nobody").pw_uid, -1)
        (theirs / "log").symlink_to(own)
        with pytest.raises(PermissionError), privileges.run_as_directory_owner(str(theirs)):
            (theirs / "log").write_text("lost")
        with privileges.run_as_directory_owner(str(theirs)):
            (theirs / "new").write_text("written")
        assert own.read_text() == "untouched"
        assert (theirs / "new").stat().st_uid == theirs.stat().st_uid


def test_ownership_changes_only_inside_the_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    inside, outside = tmp_path / "inside", tmp_path / "outside"
    for file in (inside / "label/dump", outside / "one", outside / "two"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    (inside / "directory").symlink_to(outside)
    (inside / "file").symlink_to(outside / "one")
    (inside / "second name").hardlink_to(outside / "two")
    given = []
    monkeypatch.setattr(privileges.os, "chown", lambda path, _uid, _gid: given.append(Path(path).resolve()))
    privileges.chown_tree(str(inside), os.geteuid() + 1, -1)
    assert given == [inside / "label/dump", inside / "label", inside]
