# SPDX-License-Identifier: Apache-2.0
"""Test the module that replaces program directories, using temporary directories."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents import layout
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents import observe as directories
from ansible_collections.holdfast.persistence.plugins.module_utils.host.files import observe, reconcile
from ansible_collections.holdfast.persistence.plugins.modules import _service_apply as service_apply

Run = Callable[..., dict[str, Any]]
EMPTY: dict[str, Any] = {"files": [], "units": [], "kernel_settings": {}, "absent_units": [], "absent_paths": []}


def build_program(text: str, version: str = "0.2.0") -> dict[str, str]:
    """The files of a program that prints a text of its library."""
    files = {
        "__main__.py": layout.render_main_module("example"),
        "example.py": "from library.words import TEXT\n\n\ndef main():\n    print(TEXT)\n    return 0\n",
        "library/words.py": f"TEXT = {text!r}\n",
    }
    return {**files, layout.VERSION: layout.render_version_file(version, files)}


@pytest.fixture(name="library")
def _library(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a temporary replacement for /usr/local/lib/holdfast."""
    library = tmp_path / "holdfast"
    library.mkdir()
    monkeypatch.setattr(layout, "DIRECTORY", f"{library}/programs")
    for module in (service_apply, directories):
        monkeypatch.setattr(module, "DIRECTORY", f"{library}/programs")
    # Whoever runs the tests stands for root.
    monkeypatch.setattr(observe, "_get_user_name", lambda number: "root" if number == os.geteuid() else str(number))
    monkeypatch.setattr(observe, "_get_group_name", lambda number: "root" if number == os.getegid() else str(number))
    return library


@pytest.fixture(name="run")
def _run(library: Path) -> Run:
    """Run the module for one program."""

    def run(files: dict[str, str], check_mode: bool = False, name: str = "example") -> dict[str, Any]:
        params = {**EMPTY, "programs": [{"name": name, "files": files}]}
        return service_apply.reconcile_helpers(SimpleNamespace(params=params, check_mode=check_mode))  # type: ignore[arg-type]

    return run


def format_diff(library: Path) -> str:
    """What the installed program prints."""
    return subprocess.run(
        [sys.executable, "-I", library / "programs" / "example"], capture_output=True, text=True, check=True, timeout=60
    ).stdout


def list_names(library: Path) -> list[str]:
    return sorted(path.name for path in (library / "programs").iterdir())


def test_program_is_installed_once(run: Run, library: Path) -> None:
    first = run(build_program("one"))
    assert (first["changed"], first["replaced"]) == (True, ["example"])
    assert format_diff(library) == "one\n"
    again = run(build_program("one"))
    assert (again["changed"], again["diff"]) == (False, [])


def test_program_is_world_readable_regardless_of_umask(run: Run, library: Path) -> None:
    library.rmdir()
    before = os.umask(0o077)
    try:
        run(build_program("one"))
    finally:
        os.umask(before)
    directories = [path for path in (library, *library.rglob("*")) if path.is_dir() and not path.is_symlink()]
    files = [path for path in library.rglob("*") if path.is_file()]
    assert {oct(path.stat().st_mode & 0o777) for path in directories} == {"0o755"}
    assert {oct(path.stat().st_mode & 0o777) for path in files} == {"0o644"}
    assert any(path.suffix == ".pyc" for path in files)


def test_check_mode_reports_the_same_and_changes_nothing(run: Run, library: Path) -> None:
    run(build_program("one"))
    before = list_names(library)
    reported = run(build_program("two"), check_mode=True)
    assert list_names(library) == before and format_diff(library) == "one\n"
    done = run(build_program("two"))
    assert {**reported, "changed": None} == {**done, "changed": None}
    assert "-TEXT = 'one'" in reported["diff"][0]["prepared"] and "+TEXT = 'two'" in reported["diff"][0]["prepared"]
    assert format_diff(library) == "two\n"


def test_files_of_the_old_build_are_removed(run: Run, library: Path) -> None:
    run({**build_program("one"), "library/old.py": ""})
    run(build_program("one"))
    assert not (library / "programs/example/library/old.py").exists()
    assert len(list_names(library)) == 2


@pytest.mark.parametrize("path", ["library/words.py", "more.py", "VERSION"])
def test_modified_program_is_reported_and_repaired(run: Run, library: Path, path: str) -> None:
    run(build_program("one"))
    (library / "programs/example" / path).write_text("TEXT = 'edited'\n")
    found = run(build_program("one"))
    assert (found["changed"], found["replaced"]) == (True, ["example"])
    assert format_diff(library) == "one\n"
    assert run(build_program("one"))["changed"] is False


@pytest.mark.parametrize("lost", ["build", "link"])
def test_deleted_program_is_reported_and_repaired(run: Run, library: Path, lost: str) -> None:
    run(build_program("one"))
    link = library / "programs/example"
    if lost == "link":
        link.unlink()
    else:
        os.rename(link.resolve(), library / "elsewhere")
    found = run(build_program("one"))
    assert (found["changed"], found["replaced"]) == (True, ["example"])
    assert format_diff(library) == "one\n"
    assert len(list_names(library)) == 2


def test_bytecode_is_compiled_for_the_installed_path(run: Run, library: Path) -> None:
    run(build_program("one"))
    compiled = list((library / "programs/example/library/__pycache__").iterdir())
    assert len(compiled) == 1
    # A traceback names the file where it stands, not where it was written.
    assert f"{library}/programs/example/library/words.py".encode() in compiled[0].read_bytes()


@pytest.mark.parametrize("step", ["write_build_files", "symlink", "replace"])
def test_interrupted_installation_keeps_the_old_program(
    run: Run, library: Path, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    run(build_program("one"))

    def end(*_arguments: object) -> None:
        raise OSError("no space left")

    with monkeypatch.context() as broken:
        broken.setattr(service_apply if step == "write_build_files" else service_apply.os, step, end)
        with pytest.raises(OSError, match="no space left"):
            run(build_program("two"))
    assert format_diff(library) == "one\n"
    run(build_program("two"))
    assert format_diff(library) == "two\n"
    assert len(list_names(library)) == 2


def test_leftovers_of_a_killed_installation_are_deleted(run: Run, library: Path) -> None:
    run(build_program("one"))
    (library / "programs/.example.abc/library").mkdir(parents=True)
    (library / "programs/.example.def.link").symlink_to(".example.def")
    (library / "programs/.example-two.abc").mkdir()
    assert run(build_program("one"), check_mode=True)["changed"] is True
    assert run(build_program("one"))["changed"] is True
    assert run(build_program("one"))["changed"] is False
    assert format_diff(library) == "one\n"
    assert ".example-two.abc" in list_names(library) and len(list_names(library)) == 3


def test_absent_program_is_deleted(run: Run, library: Path) -> None:
    run(build_program("one"))
    assert run({}, check_mode=True)["changed"] is True
    assert format_diff(library) == "one\n"
    assert run({})["changed"] is True
    assert list_names(library) == []
    assert run({})["changed"] is False


def test_unit_starts_after_code_and_settings_are_written(library: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings, seen, pending = library / "example.json", [], []

    def keep_unit(_module: object, options: dict[str, Any], *_rest: object) -> dict[str, Any]:
        seen.append((options["name"], options["starts"], format_diff(library), settings.read_text()))
        pending.append(options["pending"])
        return {
            "changed": True,
            "state": "active",
            "actions": ["restart"],
            "reasons": [],
            "diff": {},
            "is_settled": False,
        }

    monkeypatch.setattr(service_apply, "reconcile_unit", keep_unit)
    monkeypatch.setattr(reconcile, "resolve_owner_ids", lambda _desired: (os.geteuid(), os.getegid()))
    file = {**dict.fromkeys(reconcile.FILE_SPEC), "path": str(settings), "content": "{}", "owner": "root"}
    programs = [{"name": "example", "files": build_program("one")}]
    units = [{"name": "a.timer", "starts": ["a.service"]}]
    module = SimpleNamespace(
        params={**EMPTY, "programs": programs, "files": [file], "units": units}, check_mode=False, _diff=False
    )
    for _run in range(2):
        found = service_apply.run(module)  # type: ignore[arg-type]
        assert (found["changed"], found["units"]["a.timer"]["actions"]) == (True, ["restart"])
    assert seen == 2 * [("a.timer", ["a.service"], "one\n", "{}")]
    # With these, check mode announces the restart.
    assert pending == [[str(settings), f"{library}/programs/example/VERSION"], []]


def test_unmanaged_path_is_not_replaced(run: Run, library: Path) -> None:
    (library / "programs/example").mkdir(parents=True)
    with pytest.raises(
        OperationError,
        match=r"example is not a symbolic link and must be moved or deleted. Nothing was changed.",
    ):
        run(build_program("one"))
