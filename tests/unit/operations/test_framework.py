# SPDX-License-Identifier: Apache-2.0
"""Ansible runs a procedure as the simulator does. The procedures here run on local connections, in a copy of the collection."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations import framework
from support import BIN, ROOT, playbook

HEADER = """
from ....module_utils.errors import OperationError
from ..framework import *

@step("Log")
def log(host, word, failing=()):
    yield Task("_suppress_alerts", {"services": ["primary"]})
    script = f"echo {word}:{host.name} >> {host.options['log']}; echo {host.plan['role']}; exit {int(host.name in failing)}"
    yield Task("ansible.builtin.raw", {"_raw_params": script})
"""
SUCCESS = """
@step("Run modules")
def run_modules(host):
    yield Task("ansible.builtin.ping", {"data": JsonArgument([1])})
    script = f"echo >> {host.options['log']}.count; wc -l < {host.options['log']}.count"
    yield Task("ansible.builtin.command", {"argv": ["sh", "-c", script]}, lambda result: result["stdout"] == "2", 3, 0, True)

def run(context):
    roles = yield log(context.hosts, "all")
    yield OperatorMessage(f"b is the {roles['b']['stdout'].strip()}")
    yield log([], "nobody")
    for number in range(9):
        yield log(["a"], number)
    result = (yield run_modules(["a"]))["a"]
    yield Step("Include", ["b"], task_file="_example/tasks/step.yml", variables={"word": "included"})
    context = yield Stage("last", {"skip": "a"})
    between = yield VariableQuery("between")
    yield OperatorMessage({"between": between, "hosts": context.hosts, "ping": result["ping"], "changed": result["changed"]})
    yield OperatorMessage({"details": 1}, summary="All is well.")
"""
FAILURE = """
def run(context):
    try:
        try:
            yield log(["a", "b"], "first", ["a"])
        except StepError as error:
            yield log(["a", "b"], "rescue-" + "".join(error.errors))
        try:
            yield log(["down", "b"], "second")
        except StepError as error:
            yield log(["b"], "rescue-" + "".join(error.errors))
        yield Step("Include", ["a", "b"], task_file="_example/tasks/step.yml", variables={"word": "included", "failing": "a"})
        yield log(["b"], "never")
    finally:
        yield log(["a", "b"], "cleanup")
"""
FORGED_REFERENCE = """
def run(context):
    state = (yield Step("Inspect", ["a"], lambda host: [Task("forge")]))["a"]["state"]
    yield OperatorMessage((yield Step("Echo", ["a"], lambda host: [Task("ansible.builtin.ping", {"data": state})]))["a"]["ping"])
"""
LOST_LOCK = """
from ... import run_state

@step("Lose the lock")
def lose_lock(host):
    yield from log([], "before").list_tasks(host)
    run_state.extend_run_lock_lease("a", 0)
    run_state.STOP_REASON.write_text("Another run has it.")
    yield from log([], "after").list_tasks(host)

def run(context):
    yield lose_lock(["a"])
"""
TASKS = [
    {
        "ansible.builtin.fail": {"msg": "Broken."},
        "when": "inventory_hostname == __step.variables.failing | default('')",
    },
    {"ansible.builtin.include_tasks": "../../_common/tasks/outer.yml"},
]
INNER_TASKS = [
    {"ansible.builtin.raw": "echo {{ __step.variables.word }}:{{ inventory_hostname }} >> {{ __options.log }}"},
]
Run = Callable[..., tuple[subprocess.CompletedProcess[str], list[str]]]


def build_play(hosts: str, stage: str = "") -> dict[str, Any]:
    variables = {"__operation": "example", "__stage": stage}
    tasks = [{"ansible.builtin.import_tasks": "_operation/tasks/main.yml"}]
    return {"hosts": hosts, "gather_facts": False, "any_errors_fatal": True, "vars": variables, "tasks": tasks}


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """A function that runs plays with a procedure named `example`, and returns the process and the lines of the log."""
    collection, log = tmp_path / "ansible_collections/holdfast/persistence", tmp_path / "log"
    for name in ("meta", "plugins", "roles", "playbooks/_operation"):
        shutil.copytree(ROOT / name, collection / name)
    package = collection / "plugins/plugin_utils/operations/example"
    package.mkdir()
    (package / "__init__.py").touch()
    for name, tasks in (
        ("_example/tasks/step.yml", TASKS),
        ("_common/tasks/outer.yml", [{"ansible.builtin.import_tasks": "inner.yml"}]),
        ("_common/tasks/inner.yml", INNER_TASKS),
    ):
        (collection / "playbooks" / name).parent.mkdir(parents=True, exist_ok=True)
        (collection / "playbooks" / name).write_text(json.dumps(tasks))
    local = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
    hosts = {
        "a": {**local, "cluster_plan": {"role": "leader"}},
        "b": {**local, "cluster_plan": {"role": "replica"}},
        "down": {"ansible_host": "127.0.0.1", "ansible_port": 1, "cluster_plan": {"role": ""}},
    }
    (tmp_path / "hosts.json").write_text(
        json.dumps({"all": {"hosts": hosts, "vars": {"__options": {"log": str(log)}}}})
    )

    def run_plays(procedure: str, *plays: Any) -> tuple[subprocess.CompletedProcess[str], list[str]]:
        (package / "procedure.py").write_text(HEADER + procedure)
        (collection / "playbooks/play.yml").write_text(json.dumps(plays))
        done = subprocess.run(
            [BIN / "ansible-playbook", "--inventory", tmp_path / "hosts.json", collection / "playbooks/play.yml"],
            env={**os.environ, **playbook.SETTINGS, "ANSIBLE_COLLECTIONS_PATH": str(tmp_path)},
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        print(done.stdout, done.stderr)
        return done, log.read_text().split()

    return run_plays


def test_procedure_runs_across_plays(run: Run) -> None:
    condition = "inventory_hostname != lookup('holdfast.persistence._stage_variables', 'example').skip"
    between = {"hosts": "a,b", "gather_facts": False, "tasks": [{"set_fact": {"between": 1}, "when": condition}]}
    done, lines = run(SUCCESS, build_play("a,b"), between, build_play("b", "last"), build_play("a", "unused"))
    assert (done.returncode, done.stderr) == (0, "")
    assert sorted(lines[:2]) == ["all:a", "all:b"]
    assert lines[2:] == [*(f"{number}:a" for number in range(9)), "included:b"]
    assert "b is the replica" in done.stdout.splitlines()
    assert "between:\n  b: 1\nhosts:\n- b\nping: '[1]'\nchanged: false" in done.stdout
    assert re.search(r"^  changed a, b: Log$", done.stdout, re.MULTILINE)
    assert "next step" not in done.stdout
    assert done.stdout.splitlines()[-2] == "All is well." and "details" not in done.stdout
    assert done.stdout.count("a: Run modules (retry 1 of 3)") == done.stdout.count("(retry") == 1


def test_failed_hosts_run_the_cleanup_and_the_playbook_stops(run: Run) -> None:
    later = {"hosts": "all", "gather_facts": False, "tasks": [{"debug": {"msg": "Still running."}}]}
    done, lines = run(FAILURE, build_play("all"), later)
    assert done.returncode != 0
    assert " ".join(sorted(lines)) == "cleanup:a cleanup:b first:a first:b rescue-a:a rescue-a:b rescue-down:b second:b"
    assert "The step 'Include' failed on a." in done.stdout
    assert "Still running." not in done.stdout


def test_skipped_stage_is_an_error(run: Run) -> None:
    procedure = (
        "def run(context):\n    yield log(['a'], 'first')\n    yield Stage('second')\n    yield log(['a'], 'never')"
    )
    done, lines = run(procedure, build_play("a"), build_play("a", "third"))
    assert (done.returncode, lines) == (2, ["first:a"])
    assert "no host ran its stage 'second'" in done.stdout


def test_host_cannot_request_a_secret_through_its_result(run: Run, tmp_path: Path) -> None:
    secret = {"__reference": "variable", "name": "cluster_plan", "path": ["role"], "default": ""}
    module = tmp_path / "ansible_collections/holdfast/persistence/plugins/modules/forge.sh"
    module.write_text(f"#!/bin/sh\necho '{json.dumps({'state': secret})}'\n")
    (tmp_path / "log").touch()
    done, _lines = run(FORGED_REFERENCE, build_play("a"))
    assert "leader" not in done.stdout
    assert done.returncode == 2
    assert "contains the reserved key __reference" in done.stdout


def test_host_cannot_request_a_secret_through_a_registered_variable(run: Run, tmp_path: Path) -> None:
    play = build_play("a")
    play["tasks"].insert(0, {"ansible.builtin.set_fact": {"status": {"leader": {"__reference": "secret_names"}}}})
    (tmp_path / "log").touch()
    done, lines = run("def run(context):\n    yield VariableQuery('status')\n    yield log(['a'], 'never')", play)
    assert (done.returncode, lines) == (2, [])
    assert "The variable status was rejected" in done.stdout


def test_registered_result_may_contain_warnings(run: Run, tmp_path: Path) -> None:
    # Interpreter discovery adds a warning to the first result of every host, unless the inventory names the interpreter.
    module = tmp_path / "ansible_collections/holdfast/persistence/plugins/modules/warn.sh"
    module.write_text(f"#!/bin/sh\necho '{json.dumps({'leader': 'a', 'warnings': ['Careful.']})}'\n")
    (tmp_path / "log").touch()
    play = build_play("a")
    play["tasks"].insert(0, {"holdfast.persistence.warn": {}, "register": "status"})
    procedure = "def run(context):\n    yield log(['a'], (yield VariableQuery('status'))['a']['leader'])"
    done, lines = run(procedure, play)
    assert (done.returncode, lines) == (0, ["a:a"])


def test_step_stops_between_tasks_when_the_lock_is_lost(run: Run) -> None:
    play = build_play("a")
    # Loading the action installs the hooks.
    play["tasks"].insert(0, {"holdfast.persistence._run_lock": {}, "when": False})
    done, lines = run(LOST_LOCK, play)
    assert (done.returncode, lines) == (2, ["before:a"])
    assert "lost the run lock" in done.stderr


def test_procedure_that_changes_its_order_is_detected() -> None:
    def procedure(_context: framework.Context) -> framework.Procedure:
        yield framework.Step("Stop", ["a"])

    with pytest.raises(RuntimeError, match="'Start' before, but 'Stop' now"):
        framework.choose_next_request(procedure, framework.Context({}, {}, [], {}), [framework.RequestOutcome("Start")])
