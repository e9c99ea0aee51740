# SPDX-License-Identifier: Apache-2.0
"""The plays of the playbooks and the tasks that they lead to. Reads files, runs nothing."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from support.operation_simulator import create_simulation
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
PLAYBOOKS = ROOT / "playbooks"

IMPORT_PLAYBOOK = "ansible.builtin.import_playbook"
TASK_SECTIONS = ("pre_tasks", "tasks", "post_tasks", "handlers")
BLOCK_SECTIONS = ("block", "rescue", "always")
TASK_FILES = {"ansible.builtin.import_tasks", "ansible.builtin.include_tasks"}
ROLES = {"ansible.builtin.import_role", "ansible.builtin.include_role"}

Task = dict[str, Any]
Play = dict[str, Any]


@cache
def load_entries(path: Path) -> list[dict[str, Any]]:
    """Return the entries of a playbook or of a file of tasks."""
    return read_yaml(path) or []


def list_playbook_files() -> list[Path]:
    """Return every file of plays: those that an operator calls and those that they import."""
    return sorted(path for path in PLAYBOOKS.rglob("*.yml") if path.parent.name not in {"tasks", "specs"})


def list_plays(path: Path) -> list[Play]:
    """Return a file's own plays, without those that it imports."""
    return [entry for entry in load_entries(path) if IMPORT_PLAYBOOK not in entry]


def flatten_tasks(entries: list[Task], inherited: Task | None = None) -> Iterator[Task]:
    """Yield tasks out of their blocks, with the keywords and variables of the blocks around them."""
    for entry in entries:
        whole = {**(inherited or {}), **entry}
        whole["vars"] = {**(inherited or {}).get("vars", {}), **entry.get("vars", {})}
        sections = [key for key in BLOCK_SECTIONS if key in entry]
        around = {key: value for key, value in whole.items() if key not in {*BLOCK_SECTIONS, "name"}}
        for section in sections:
            yield from flatten_tasks(entry[section], around)
        if not sections:
            yield whole


def list_play_tasks(play: Play, path: Path) -> Iterator[Task]:
    """Yield every task that a play leads to: its own, those of included files and of its roles."""
    own = [task for section in TASK_SECTIONS for task in flatten_tasks(play.get(section, []))]
    own = [task for task in own if "_operation/" not in task.get("ansible.builtin.import_tasks", "")]
    own += list_operation_tasks(play)
    found = {file for task in own for file in _list_included_files(task, path)}
    found |= {file for role in play.get("roles", []) for file in _list_role_files({"name": role["role"]})}
    yield from own
    waiting, seen = list(found), set(found)
    while waiting:
        file = waiting.pop()
        for task in flatten_tasks(load_entries(file)):
            yield task
            new = set(_list_included_files(task, file)) - seen
            seen |= new
            waiting += new


def list_playbook_tasks(path: Path) -> Iterator[Task]:
    """Yield the tasks of a playbook, including those of the playbooks that it imports."""
    for entry in load_entries(path):
        imported = entry.get(IMPORT_PLAYBOOK)
        yield from list_playbook_tasks(path.parent / imported) if imported else list_play_tasks(entry, path)


def list_operation_tasks(play: Play) -> list[Task]:
    """Return what a play runs in the simulation of its operation, if it has one, in the form of Ansible tasks."""
    variables = play.get("vars", {})
    return _simulate_stage(variables["__operation"], variables.get("__stage", "")) if "__operation" in variables else []


@cache
def _simulate_stage(operation: str, stage: str) -> list[Task]:
    simulation = create_simulation(operation)
    simulation.run()
    found: list[Task] = []
    for step, task in ((step, task) for name, step, _host, task in simulation.calls if name == stage):
        action: Task = {"ansible.builtin.include_tasks": str(PLAYBOOKS / step.task_file)}
        if task:
            action = {task.module if "." in task.module else f"holdfast.persistence.{task.module}": task.arguments}
        actions = [action]
        if step.task_file.endswith("/remove_roles.yml"):
            roles = step.variables["roles"]
            actions = [{"ansible.builtin.include_role": {"name": role, "tasks_from": "remove.yml"}} for role in roles]
        elif step.task_file.endswith("/apply_roles.yml"):
            actions = [{"ansible.builtin.include_role": role} for role in step.variables["roles"]]
        found += [{"name": step.name, "vars": {}, "throttle": len(step.hosts), **one} for one in actions]
    return found


def _list_included_files(task: Task, path: Path) -> Iterator[Path]:
    """Yield the files that a task includes. If the name contains a variable, yield every task file in the directory."""
    for module in TASK_FILES & task.keys():
        name = task[module] if isinstance(task[module], str) else task[module]["file"]
        yield from path.parent.glob("*.yml") if "{{" in name else [path.parent / name]
    for module in ROLES & task.keys():
        listed = task[module].get("tasks_from") == "{{ item }}" and isinstance(task["loop"], list)
        for which in [{**task[module], "tasks_from": name} for name in task["loop"]] if listed else [task[module]]:
            yield from _list_role_files(which)


def _list_role_files(which: dict[str, Any]) -> Iterator[Path]:
    directory = ROOT / "roles" / which["name"].rpartition(".")[2] / "tasks"
    name = which.get("tasks_from", "main.yml")
    yield from directory.glob("*.yml") if "{{" in name else [directory / name]
