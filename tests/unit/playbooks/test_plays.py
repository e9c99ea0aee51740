# SPDX-License-Identifier: Apache-2.0
"""What every play says, whatever the inventory or the ansible.cfg of its user."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from .play_files import (
    ROLES,
    ROOT,
    TASK_FILES,
    Play,
    Task,
    flatten_tasks,
    list_play_tasks,
    list_playbook_files,
    list_plays,
    load_entries,
)

# Actions that run on the controller alone, without a connection.
CONTROLLER = {
    "ansible.builtin.add_host",
    "ansible.builtin.assert",
    "ansible.builtin.debug",
    "ansible.builtin.fail",
    "ansible.builtin.group_by",
    "ansible.builtin.meta",
    "ansible.builtin.set_fact",
    "holdfast.persistence._init",
    "holdfast.persistence._playbook_spec",
    "holdfast.persistence._suppress_alerts",
    "holdfast.persistence._password_rotation",
    "holdfast.persistence._preflight",
    "holdfast.persistence._resolve_inventory",
    "holdfast.persistence._report",
}
PLAYS = [
    pytest.param(play, path, id=f"{path.relative_to(ROOT)}: {play['name']}")
    for path in list_playbook_files()
    for play in list_plays(path)
]
TASK_SOURCES = [*sorted((ROOT / "playbooks").glob("**/tasks/*.yml")), *sorted((ROOT / "roles").glob("*/tasks/*.yml"))]


def runs_on_hosts(task: Task) -> bool:
    """Return whether a task runs a module on the host that it is for."""
    if task.get("delegate_to") == "localhost":
        return False
    modules = {key for key in task if "." in key}
    return bool(modules - CONTROLLER - TASK_FILES - ROLES)


def escalates_on_the_controller(task: Task) -> bool:
    """Return whether a task on localhost becomes root where the inventory says `ansible_become: true`."""
    return task.get("delegate_to") == "localhost" and task["vars"].get("ansible_become") is not False


def test_plays_are_found() -> None:
    assert len(PLAYS) > 50


@pytest.mark.parametrize(("play", "path"), PLAYS)
def test_plays_use_the_linear_strategy(play: Play, path: Path) -> None:
    # `strategy = free` in an ansible.cfg would break run_once and one member at a time.
    assert play["strategy"] == "ansible.builtin.linear"


@pytest.mark.parametrize(("play", "path"), [case for case in PLAYS if str(case.values[0]["hosts"]).startswith("all{{")])
def test_play_for_all_hosts_excludes_unmanaged_groups(play: Play, path: Path) -> None:
    """They are in the groups standalone and application (docs/akka_discovery.md)."""
    assert play["hosts"].startswith(
        "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map("
    ), path


def logs_secrets(task: Task, around: object) -> bool:
    """Return whether a program is told on its standard input what may hold a password, and Ansible notes it in the host's journal."""
    command, backup = task.get("ansible.builtin.command"), task.get("holdfast.persistence._backup_command", {})
    stdin = str((command if isinstance(command, dict) else {}).get("stdin") or backup.get("request", ""))
    # What a file of tasks is handed may hold anything.
    return not task.get("no_log") and "__" in stdin and "password" in f"{stdin} {task['vars']} {around}"


def test_no_password_is_logged_to_the_journal() -> None:
    found = [
        f"{path.name}: {task['name']}"
        for path in list_playbook_files()
        for play in list_plays(path)
        for task in flatten_tasks(play.get("tasks", []))
        if logs_secrets(task, play.get("vars"))
    ]
    found += [
        f"{path.name}: {task['name']}"
        for path in TASK_SOURCES
        for task in flatten_tasks(load_entries(path))
        if logs_secrets(task, "password")
    ]
    assert found == []
    for module, option in (("ansible.builtin.command", "stdin"), ("holdfast.persistence._backup_command", "request")):
        assert logs_secrets({"vars": {}, module: {option: "{{ __request }}"}}, {"__request": {"password": "x"}})


def test_failure_in_the_host_play_stops_all_hosts() -> None:
    (play,) = list_plays(ROOT / "playbooks/_site/host.yml")
    assert play["any_errors_fatal"] is True


@pytest.mark.parametrize(("play", "path"), PLAYS)
def test_plays_that_run_on_hosts_escalate(play: Play, path: Path) -> None:
    assert not any(map(runs_on_hosts, list_play_tasks(play, path))) or play.get("become") is True


@pytest.mark.parametrize(("play", "path"), PLAYS)
def test_no_play_escalates_on_the_controller(play: Play, path: Path) -> None:
    # --limit leaves localhost out, and with it whatever a play there would refuse.
    assert play["hosts"] != "localhost" or path.stem == "init"
    # A variable, since the inventory's ansible_become beats the keyword.
    assert [task["name"] for task in list_play_tasks(play, path) if escalates_on_the_controller(task)] == []


@pytest.mark.parametrize("path", TASK_SOURCES, ids=lambda path: str(path.relative_to(ROOT)))
def test_no_task_escalates_on_the_controller(path: Path) -> None:
    assert [task["name"] for task in flatten_tasks(load_entries(path)) if escalates_on_the_controller(task)] == []


def test_tasks_inherit_from_their_blocks() -> None:
    block = {"block": [{"name": "in", "a.b.c": {}}], "delegate_to": "localhost", "vars": {"ansible_become": False}}
    (task,) = flatten_tasks([block])
    assert not escalates_on_the_controller(task)
    del block["vars"]
    (task,) = flatten_tasks([block])
    assert escalates_on_the_controller(task)


def test_password_rotation_does_not_escalate_on_the_controller(tmp_path: Path) -> None:
    """The inventory says `ansible_become: true`, as inventories/standard; nobody may become root on the controller here."""
    secrets = tmp_path / "secrets"
    secrets.mkdir()
    (secrets / "one").write_text("old\n")
    inventory = {
        "all": {
            "hosts": {"node1": {"ansible_connection": "local"}},
            "vars": {
                "ansible_become": True,
                "ansible_become_exe": str(tmp_path / "no-sudo-here"),
                "cluster_secrets_dir": str(secrets),
            },
        }
    }
    play = {
        "hosts": "all",
        "gather_facts": False,
        "become": True,
        "vars": {
            "cluster_plan": {"secrets_dir": str(secrets), "secrets": {"supplied": {}}, "valkey": {"secrets": ["one"]}}
        },
        "tasks": [{"holdfast.persistence._password_rotation": {"engine": "valkey", "step": "begin"}}],
    }
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump(inventory))
    (tmp_path / "rotate.yml").write_text(yaml.safe_dump([play]))
    done = subprocess.run(
        [
            Path(sys.executable).parent / "ansible-playbook",
            "--inventory",
            tmp_path / "hosts.yml",
            tmp_path / "rotate.yml",
        ],
        env={
            **os.environ,
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            # Root on the controller would not notice.
            "ANSIBLE_BECOME_ALLOW_SAME_USER": "true",
            "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link"),
        },
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert (secrets / "one").read_text() == "old\n"
    assert len((secrets / "one.next").read_text()) == 33


def list_conditions(entry: object) -> Iterator[object]:
    """Yield every condition inside a file's content."""
    if isinstance(entry, dict):
        for key, value in entry.items():
            if key in {"when", "until", "that", "changed_when", "failed_when"}:
                yield from value if isinstance(value, list) else [value]
            yield from list_conditions(value)
    elif isinstance(entry, list):
        for value in entry:
            yield from list_conditions(value)


@pytest.mark.parametrize("path", [*list_playbook_files(), *TASK_SOURCES], ids=lambda path: str(path.relative_to(ROOT)))
def test_conditions_are_expressions(path: Path) -> None:
    """YAML takes what has a colon and a space for a mapping, as in `default({'a': 1})` without quotes, and Ansible refuses that."""
    assert [each for each in list_conditions(load_entries(path)) if not isinstance(each, (str, bool))] == []


# Hosts that the inventory names and no tier touches: a server that adopt.yml takes over, and machines that applications alone run on.
UNMANAGED_GROUPS = {"standalone", "application"}
# This play selects hosts by the playbook's specification.
READS_OTHERS = ("validate.yml",)


@pytest.mark.parametrize(("play", "path"), PLAYS)
def test_no_module_runs_on_unmanaged_hosts(play: Play, path: Path) -> None:
    """A play that reaches all hosts leaves out those that are not the cluster's."""
    if (
        path.name not in READS_OTHERS
        and play["hosts"].startswith("all")
        and any(runs_on_hosts(task) for task in list_play_tasks(play, path))
    ):
        assert [group for group in sorted(UNMANAGED_GROUPS) if f"'{group}'" not in play["hosts"]] == []


@pytest.mark.parametrize("path", [*list_playbook_files(), *TASK_SOURCES], ids=lambda path: str(path.relative_to(ROOT)))
def test_no_task_needs_the_first_host_of_a_group(path: Path) -> None:
    entries = (
        [task for play in list_plays(path) for task in list_play_tasks(play, path)]
        if path in list_playbook_files()
        else load_entries(path)
    )
    assert [task["name"] for task in flatten_tasks(entries) if "first" in str(task.get("delegate_to"))] == []


def test_delegation_skips_a_host_that_is_down(tmp_path: Path) -> None:
    """The first host refuses connections; the task runs on the second."""
    up = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
    down = {"ansible_host": "127.0.0.1", "ansible_port": 1, "ansible_ssh_common_args": "-o ConnectTimeout=2"}
    (tmp_path / "hosts.yml").write_text(yaml.safe_dump({"all": {"hosts": {"node1": down, "node2": up}}}))
    find = {
        "ansible.builtin.include_tasks": str(ROOT / "playbooks/_common/tasks/find_host.yml"),
        "vars": {"__find_candidates": ["node1", "node2"]},
    }
    work = {"ansible.builtin.copy": {"content": "{{ __found_host }}", "dest": str(tmp_path / "done")}}
    play = {
        "hosts": "all",
        "gather_facts": False,
        "tasks": [find, {**work, "delegate_to": "{{ __found_host }}", "run_once": True}],
    }
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))
    done = subprocess.run(
        [Path(sys.executable).parent / "ansible-playbook", "--inventory", tmp_path / "hosts.yml", tmp_path / "play.yml"],
        env={**os.environ, "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_COLLECTIONS_PATH": str(ROOT / ".link")},
        capture_output=True, text=True, timeout=300, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    assert (tmp_path / "done").read_text() == "node2"
