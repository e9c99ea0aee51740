# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The history of an operation in this run, which Ansible's workers share through the run's private temporary directory.

The next run does not need it, because each operation observes the progress that its steps have recorded on the hosts.
"""

from __future__ import annotations

import importlib
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

from ..ansible_adapter.workers import RUN_DIRECTORY
from .framework import Context, Request, RequestOutcome, Values, choose_next_request

DIRECTORY = RUN_DIRECTORY / "holdfast-operations"
NO_RESULT = "The host is unreachable, was stopped by another host's error, or is not in the play."


@dataclass
class Journal:
    """contexts has the context of each stage, without the options, which can contain secrets.

    running_step has the `name` and `hosts` of the step that was chosen last, and awaited_stage the `name` and `variables` of a stage.
    depth counts the steps that are included in each other.
    """

    operation: str
    contexts: list[dict[str, Any]] = field(default_factory=list)
    history: list[dict[str, Any]] = field(default_factory=list)
    running_step: dict[str, Any] = field(default_factory=dict)
    awaited_stage: dict[str, Any] = field(default_factory=dict)
    is_running: bool = False
    depth: int = 0

    @classmethod
    def load(cls, operation: str) -> Journal:
        """Return an operation's journal, which is empty if the operation has not started."""
        path = DIRECTORY / operation
        return cls(**json.loads(path.read_bytes())) if path.exists() else cls(operation)

    def save(self) -> None:
        """Write the journal. Only the task that chooses the next step may call this."""
        DIRECTORY.mkdir(exist_ok=True)
        # ansible-core 2.19 stores the warnings and errors of a registered result as objects.
        (DIRECTORY / self.operation).write_text(json.dumps(vars(self), default=str), encoding="utf-8")

    def choose_next_request(self, options: Values) -> Request | None:
        """Replay the operation's procedure. Raises OperationError if the operation has failed."""
        procedure = importlib.import_module(f"{__package__}.{self.operation}.procedure").run
        first, *later = (Context(options, **context) for context in self.contexts)
        history = [
            RequestOutcome(entry["name"], later.pop(0)) if entry.get("is_stage") else RequestOutcome(**entry)
            for entry in self.history
        ]
        return choose_next_request(procedure, first, history)

    def record_result(self, host: str, result: Values) -> None:
        """Record that a host has completed the running step."""
        self._get_host_record_path(host).write_text(json.dumps({"result": result}, default=str), encoding="utf-8")

    def record_error(self, host: str, error: str) -> None:
        """Record that the running step has failed on a host."""
        self._get_host_record_path(host).write_text(json.dumps({"error": error}), encoding="utf-8")

    def finish_step(self) -> None:
        """Move the hosts' records of the running step to the history. A host without a record has failed."""
        results, errors, silent = {}, {}, {}
        for host in self.running_step["hosts"]:
            path = self._get_host_record_path(host)
            if not path.exists():
                silent[host] = NO_RESULT
                continue
            record = json.loads(path.read_bytes())
            path.unlink()
            if "error" in record:
                errors[host] = record["error"]
            else:
                results[host] = record["result"]
        self.history.append({"name": self.running_step["name"], "result": results, "errors": errors or silent})
        self.running_step = {}

    def _get_host_record_path(self, host: str) -> Path:
        return DIRECTORY / f"{self.operation},{quote(host, safe='')}"
