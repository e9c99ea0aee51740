# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The building blocks of an operation, and the function that chooses its next step. No I/O.

A procedure is a generator that yields requests and receives their results. Ansible runs each task in a new process, so the
procedure is replayed from the start for every step. It must therefore depend only on its context and on the results that it
receives. See "Adding an operation" in docs/architecture.md.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Concatenate, ParamSpec

from ...module_utils.errors import OperationError
from ..model.cluster import UNMANAGED_GROUPS

Values = Mapping[str, Any]
Parameters = ParamSpec("Parameters")


@dataclass(frozen=True)
class Context:
    """The state of the play when a stage starts.

    hosts are the play's hosts that have not failed. plan is the first one's cluster_plan, for the values that all hosts share.
    """

    options: Values
    groups: Mapping[str, Sequence[str]]
    hosts: Sequence[str]
    plan: Values
    check_mode: bool = False
    start_time: float = 0
    failed_hosts: Sequence[str] = ()

    def list_group_hosts(self, group: str) -> list[str]:
        """Return the hosts of a group, without those in cluster_hosts_down."""
        return [name for name in self.groups.get(group, ()) if name not in self.groups.get("__left_out", ())]

    def list_play_hosts(self, *groups: str) -> list[str]:
        """Return the hosts of these groups that can run a step. --limit or an earlier failure may have excluded others."""
        return [name for name in self.hosts if any(name in self.groups.get(group, ()) for group in groups)]

    @property
    def managed_hosts(self) -> list[str]:
        """The hosts that the collection configures."""
        others = {name for group in UNMANAGED_GROUPS for name in self.groups.get(group, ())}
        return [name for name in self.groups["all"] if name not in others]


@dataclass(frozen=True)
class StepHost:
    """A host that runs a step, with its own cluster_plan and the playbook's options."""

    name: str
    plan: Values
    options: Values


@dataclass(frozen=True)
class JsonArgument:
    """A module argument that is passed as JSON text, so that no_log masks the whole text instead of every value in it."""

    value: Any


@dataclass(frozen=True)
class Task:
    """One call of a module or an action. A name without dots belongs to this collection. Secret references are resolved.

    The task is repeated until its result satisfies `until`. A read-only task also runs in check mode, and reports no change.
    A dry run always runs in check mode, and also reports no change.
    If describe_failure returns text for a failed result, that text replaces the error message.
    """

    module: str
    arguments: Values = field(default_factory=dict)
    until: Callable[[Values], object] = lambda _result: True
    retries: int = 0
    delay: float = 1
    is_read_only: bool = False
    is_dry_run: bool = False
    describe_failure: Callable[[Values], str] = lambda _result: ""


Tasks = Iterator[Task]


@dataclass(frozen=True)
class Step:
    """Work that some hosts do in parallel. Results in a dictionary with the merged results of each host's tasks.

    Instead of tasks, a step can include a task_file, relative to playbooks/, which reads `__step.variables`.
    If any host fails or is not in the play, StepError is raised in the procedure. With defers_errors, the procedure receives the results
    of the other hosts instead, and the operation fails at the end of the stage.
    """

    name: str
    hosts: Sequence[str]
    list_tasks: Callable[[StepHost], Iterable[Task]] = lambda _host: ()
    defers_errors: bool = False
    task_file: str = ""
    variables: Values = field(default_factory=dict)


@dataclass(frozen=True)
class OperatorMessage:
    """Text or structured data for the operator. In check mode, announces_change counts the message as a change.

    If there is a summary, the brief output ends with it instead of showing the content.
    """

    content: str | Values
    announces_change: bool = False
    summary: str = ""


@dataclass(frozen=True)
class VariableQuery:
    """Results in the value of a registered variable or fact, for each host that has it."""

    name: str


@dataclass(frozen=True)
class Stage:
    """Ends the current play, and results in a new Context once the playbook reaches the play of this stage.

    The plays in between can read the variables with the `_stage_variables` lookup.
    """

    name: str
    variables: Values = field(default_factory=dict)


Request = Step | OperatorMessage | VariableQuery | Stage
Procedure = Generator[Request, Any, Any]


@dataclass(frozen=True)
class RequestOutcome:
    """The result of a request, and the error of each host that did not complete it."""

    name: str
    result: Any = None
    errors: Mapping[str, str] = field(default_factory=dict)


class StepError(OperationError):
    """A step has failed on at least one host. Ansible has already printed the errors."""

    def __init__(self, outcome: RequestOutcome) -> None:
        hosts = ", ".join(outcome.errors)
        super().__init__(f"The step '{outcome.name}' failed on {hosts}", "Fix the error above, then rerun the playbook")
        self.step, self.errors = outcome.name, outcome.errors

    @property
    def reason(self) -> str:
        """The step and its errors, as a clause for another message."""
        return f"the step '{self.step}' failed: {'; '.join(dict.fromkeys(self.errors.values()))}"


def step(
    name: str, *, defers_errors: bool = False
) -> Callable[
    [Callable[Concatenate[StepHost, Parameters], Tasks]], Callable[Concatenate[Sequence[str], Parameters], Step]
]:
    """Turn a function that yields one host's tasks into a function that takes the hosts and returns the step."""

    def decorate(
        list_tasks: Callable[Concatenate[StepHost, Parameters], Tasks],
    ) -> Callable[Concatenate[Sequence[str], Parameters], Step]:
        def build_step(hosts: Sequence[str], /, *args: Parameters.args, **kwargs: Parameters.kwargs) -> Step:
            return Step(name, hosts, lambda host: list_tasks(host, *args, **kwargs), defers_errors)

        return build_step

    return decorate


def get_request_name(request: Request) -> str:
    """Return the name under which the outcome of a request is recorded."""
    return "message" if isinstance(request, OperatorMessage) else request.name


def iterate_requests(
    procedure: Callable[[Context], Procedure], context: Context
) -> Generator[Request, RequestOutcome, None]:
    """Yield each request of a procedure, and receive its outcome. Raises OperationError if the operation fails."""
    requests, deferred = procedure(context), list[RequestOutcome]()
    try:
        request = next(requests)
        while not (deferred and isinstance(request, Stage)):
            outcome = yield request
            if (name := get_request_name(request)) != outcome.name:
                raise RuntimeError(f"The procedure requested '{outcome.name}' before, but '{name}' now")
            if not outcome.errors:
                request = requests.send(outcome.result)
            elif isinstance(request, Step) and request.defers_errors:
                deferred.append(outcome)
                request = requests.send(outcome.result)
            else:
                request = requests.throw(StepError(outcome))
    except StopIteration:
        pass
    finally:
        # close() would fail if the procedure yields a step in a `finally` clause.
        with contextlib.suppress(KeyboardInterrupt, Exception):
            while True:
                requests.throw(KeyboardInterrupt())
    if deferred:
        raise StepError(deferred[0])


def choose_next_request(
    procedure: Callable[[Context], Procedure], context: Context, history: Sequence[RequestOutcome]
) -> Request | None:
    """Return the request that follows the history, or None if the operation is complete. Raises OperationError if it has failed."""
    with contextlib.closing(iterate_requests(procedure, context)) as requests, contextlib.suppress(StopIteration):
        request = next(requests)
        for outcome in history:
            request = requests.send(outcome)
        return request
    return None


def join_sentences(*parts: object) -> str:
    """Join the parts that are not empty or false."""
    return " ".join(str(part) for part in parts if part)
