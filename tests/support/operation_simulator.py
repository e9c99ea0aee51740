# SPDX-License-Identifier: Apache-2.0
"""Run an operation's procedure against simulated hosts, and interrupt it at any point. See "Adding an operation" in docs/architecture.md.

The hosts of each stage come from the playbooks, the options from their specifications, and the plans from the cluster model.
Every task is checked against its module's documentation.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import importlib
import json
import re
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

import jinja2
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.ansible_adapter.actions import format_no_log_json
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import secrets
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations import framework
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import (
    Context,
    JsonArgument,
    OperatorMessage,
    Procedure,
    Request,
    RequestOutcome,
    Stage,
    Step,
    StepHost,
    Task,
    Values,
    VariableQuery,
)

from support import ROOT, plans
from support.yaml_files import parse_yaml, read_yaml

PLAYBOOKS = ROOT / "playbooks"
OPERATIONS = sorted(path.parent.name for path in ROOT.glob("plugins/plugin_utils/operations/*/procedure.py"))
KILL, FAILURE, UNREACHABLE = "kill", "failure", "unreachable"
JINJA = jinja2.Environment()
JINJA.filters["regex_replace"] = lambda text, pattern, replacement: re.sub(pattern, replacement, text)


class Killed(BaseException):
    """The controller and its modules were killed."""


class UnreachableError(OperationError):
    """The connection to a host was lost for the rest of the run."""


@dataclass(frozen=True)
class Fault:
    """A kill, a failure or a lost connection that occurs after a number of interruption points."""

    kind: str
    position: int


class Simulation:
    """The hosts of one operation. A subclass has a method for each module and task file that the operation uses.

    The method is named after the module, without the collection and a leading underscore, or after the task file. It receives the
    host and the arguments or variables, returns the result, and raises OperationError to fail. It calls `allow_interruption`
    between changes that are not atomic.
    """

    playbook: ClassVar[str]

    def __init__(self) -> None:
        # Options and inventory variables that differ from their defaults.
        self.options: Values = {}
        self.inventory: Values = {}
        self.groups: Mapping[str, Sequence[str]] = {"all": plans.HOSTS, **plans.GROUPS}
        self.operation = type(self).__module__.rpartition(".")[2]
        self.check_mode, self.time, self.position = False, 1_800_000_000, 0
        self.current_options: Values = {}
        # Whether to replay the procedure for each step, as Ansible's workers do. That tests its determinism, but takes quadratic time.
        self.replays = True
        self.fault: Fault | None = None
        self.messages: list[Any] = []
        self.stage_variables: dict[str, Any] = {}
        # The stage, the step, the host and the task (None for a task file) of everything that has run.
        self.calls: list[tuple[str, Step, str, Task | None]] = []
        self._unreachable: set[str] = set()

    def assert_safe(self, fault: str) -> None:
        """Assert what must hold right after a fault of this kind."""
        raise NotImplementedError

    def assert_complete(self) -> None:
        """Assert that the operation has reached its goal."""
        raise NotImplementedError

    def rerun(self) -> None:
        """Do what an operator does after a fault."""
        self.run()

    def read_variable(self, name: str) -> Mapping[str, Any]:
        """Return the value that the plays around the operation have registered on each host."""
        raise NotImplementedError(name)

    def run_plays_before(self, stage: Stage) -> None:
        """Simulate the plays between two stages."""

    def order_hosts(self, hosts: Sequence[str]) -> Sequence[str]:
        """Return the order in which the hosts of a step run."""
        return hosts

    def load_plan(self, host: str) -> Values:
        """Return a host's cluster_plan."""
        return resolve_plan(host, json.dumps(self.groups), json.dumps(self.inventory))

    def suppress_alerts(self, host: str, arguments: Values) -> None:
        """Alerts do not affect the hosts."""

    def apply_roles(self, host: str, variables: Values) -> None:
        """Call the method `apply_ROLE` for each role, with the name of the task file and the step's variables."""
        for role in variables["roles"]:
            assert (ROOT / "roles" / role["name"] / "tasks" / role["tasks_from"]).is_file(), role
            getattr(self, f"apply_{role['name']}")(host, {**variables, **role})
            self.allow_interruption()

    def allow_interruption(self) -> None:
        """Raise the fault if it is due."""
        self.position += 1
        if self.fault and self.fault.position == self.position - 1:
            raise {KILL: Killed, FAILURE: OperationError, UNREACHABLE: UnreachableError}[self.fault.kind]("injected")

    def run(self, fault: Fault | None = None, *, check_mode: bool = False, **options: Any) -> None:
        """Run the playbook once. Raises Killed, or OperationError if the playbook fails."""
        self.fault, self.check_mode, self.position, self._unreachable = fault, check_mode, 0, set()
        self.time += 60
        self.current_options = options = {**load_default_options(self.playbook), **self.options, **options}
        procedure = importlib.import_module(f"{framework.__package__}.{self.operation}.procedure").run
        stages = iter(list_stage_plays(self.operation))
        stage, context = self._start_stage(next(stages), "", options)
        requests = (_replay_requests if self.replays else framework.iterate_requests)(procedure, context)
        try:
            request = next(requests, None)
            while request:
                if isinstance(request, Step):
                    outcome = self._run_step(request, stage, context)
                elif isinstance(request, VariableQuery):
                    outcome = RequestOutcome(request.name, self.read_variable(request.name))
                elif isinstance(request, OperatorMessage):
                    self.messages.append(request.content)
                    outcome = RequestOutcome(framework.get_request_name(request))
                else:
                    self.stage_variables |= request.variables
                    self.run_plays_before(request)
                    stage, context = self._start_stage(next(stages), request.name, options)
                    outcome = RequestOutcome(stage, context)
                request = None
                with contextlib.suppress(StopIteration):
                    request = requests.send(outcome)
        finally:
            requests.close()
            self.fault = None

    def list_steps(self) -> list[tuple[str, list[str]]]:
        """Return the name and the hosts of each step that has run."""
        steps = {id(step): step for _stage, step, _host, _task in self.calls}
        return [(step.name, list(step.hosts)) for step in steps.values()]

    def _start_stage(self, play: Values, stage: str, options: Values) -> tuple[str, Context]:
        assert play["vars"].get("__stage", "") == stage, f"The play '{play['name']}' comes before the stage '{stage}'."
        hosts = _select_hosts(play["hosts"], json.dumps(self.groups))
        return stage, Context(options, self.groups, hosts, self.load_plan(hosts[0]), self.check_mode, self.time)

    def _run_step(self, step: Step, stage: str, context: Context) -> RequestOutcome:
        results, errors = {}, {}
        for host in self.order_hosts(step.hosts):
            try:
                if host in self._unreachable or host not in context.hosts:
                    raise UnreachableError("not in the play")
                results[host] = self._run_on_host(step, stage, StepHost(host, self.load_plan(host), context.options))
            except OperationError as error:
                errors[host] = str(error)
                self.messages.append(str(error))
                if isinstance(error, UnreachableError):
                    self._unreachable.add(host)
        ordered = {host: results[host] for host in step.hosts if host in results}
        return RequestOutcome(step.name, json.loads(json.dumps(ordered)), errors)

    def _run_on_host(self, step: Step, stage: str, host: StepHost) -> Values:
        merged: dict[str, Any] = {}
        if step.task_file:
            assert (PLAYBOOKS / step.task_file).is_file(), step.task_file
            self.allow_interruption()
            self.calls.append((stage, step, host.name, None))
            getattr(self, Path(step.task_file).stem)(host.name, step.variables)
        for task in step.list_tasks(host):
            self.allow_interruption()
            self.calls.append((stage, step, host.name, task))
            merged |= self._run_task(task, host.name)
        return merged

    def _run_task(self, task: Task, host: str) -> Values:
        arguments = {
            name: format_no_log_json(value.value) if isinstance(value, JsonArgument) else json.loads(json.dumps(value))
            for name, value in task.arguments.items()
        }
        simulate = getattr(self, task.module.rpartition(".")[2].lstrip("_"))
        for _attempt in range(task.retries + 1):
            result = simulate(host, arguments) or {}
            if "." not in task.module:
                assert_documented(task.module, arguments, result)
            if task.until(result):
                return result
        raise OperationError(task.describe_failure(result) or "timed out")


def _replay_requests(
    procedure: Callable[[Context], Procedure], context: Context
) -> Generator[Request, RequestOutcome, None]:
    history: list[RequestOutcome] = []
    while request := framework.choose_next_request(procedure, context, history):
        history.append((yield request))


def create_simulation(operation: str) -> Simulation:
    """Return the simulation of an operation, which is the class `Hosts` in support/simulations/OPERATION.py."""
    simulation: Simulation = importlib.import_module(f"support.simulations.{operation}").Hosts()
    return simulation


@functools.cache
def list_stage_plays(operation: str) -> list[Values]:
    """Return the plays that run an operation, which must be in one file."""
    (path,) = (one for one in PLAYBOOKS.rglob("*.yml") if f"__operation: {operation}\n" in one.read_text())
    return [play for play in read_yaml(path) if play.get("vars", {}).get("__operation") == operation]


@functools.cache
def load_default_options(playbook: str) -> Values:
    """Return the default options of a playbook and those that it includes."""
    specification = read_yaml(PLAYBOOKS / f"specs/{playbook}.yml")
    included = [read_yaml(PLAYBOOKS / f"specs/{name}.yml") for name in specification.get("includes", ())]
    return {
        name: option.get("default")
        for one in (*included, specification)
        for name, option in one["argument_specs"]["main"]["options"].items()
    }


def assert_documented(module: str, arguments: Values, result: Values) -> None:
    """Assert that a module of the collection accepts the arguments and, if it documents its results, can return this one."""
    options, returned = _load_documentation(module)
    _assert_options(module, options, arguments)
    assert not returned or result.keys() <= {"changed", *returned}, f"{module} returns only {sorted(returned)}"


def _assert_options(name: str, options: Values, arguments: Values) -> None:
    assert arguments.keys() <= options.keys(), f"{name} has no option {sorted(arguments.keys() - options.keys())}"
    for key, option in options.items():
        value = arguments.get(key)
        assert value is not None or not option.get("required"), f"{name} requires {key}"
        if value is not None and "choices" in option:
            assert set(value if isinstance(value, list) else [value]) <= set(option["choices"]), (
                f"{name}.{key}: {value}"
            )
        if isinstance(value, dict) and secrets.KEY not in value and "suboptions" in option:
            _assert_options(f"{name}.{key}", option["suboptions"], value)


@functools.cache
def _load_documentation(module: str) -> tuple[Values, Values]:
    def read_sections(path: str) -> dict[str, Any]:
        nodes = (node for node in ast.walk(ast.parse((ROOT / path).read_text())) if isinstance(node, ast.Assign))
        return {
            ast.unparse(node.targets[0]): node.value.value for node in nodes if isinstance(node.value, ast.Constant)
        }

    sections = read_sections(f"plugins/modules/{module}.py")
    documentation = parse_yaml(sections["DOCUMENTATION"])
    options = dict(documentation.get("options") or {})
    for fragment in documentation.get("extends_documentation_fragment", ()):
        name, _dot, section = fragment.removeprefix("holdfast.persistence.").partition(".")
        shared = parse_yaml(read_sections(f"plugins/doc_fragments/{name}.py")[section.upper() or "DOCUMENTATION"])
        options = {**shared.get("options", {}), **options}
    return options, parse_yaml(sections.get("RETURN", "{}"))


@functools.cache
def resolve_plan(host: str, groups: str, inventory: str) -> Values:
    """Return a host's cluster_plan for the groups and inventory variables, which are given as JSON."""
    return plans.plan(host, json.loads(groups), **json.loads(inventory))


@functools.cache
def _select_hosts(pattern: str, encoded_groups: str) -> list[str]:
    groups, selected = json.loads(encoded_groups), list[str]()
    for group in JINJA.from_string(pattern).render(groups=groups).split(":"):
        hosts = groups.get(group.removeprefix("!"), [])
        selected = [one for one in selected if one not in hosts] if group.startswith("!") else [*selected, *hosts]
    return list(dict.fromkeys(selected))
