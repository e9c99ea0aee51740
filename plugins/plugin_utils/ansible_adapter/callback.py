# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Subclasses of Ansible's default callback, which rely on its private methods."""

from __future__ import annotations

import textwrap
import time
from collections.abc import Iterable, Mapping
from typing import Any

from ansible import constants, context
from ansible.plugins.callback.default import CallbackModule as DefaultCallback

from ...module_utils.host.polling import Deadline
from .stage_log import SLOW_SECONDS, StageLog, describe_outcome

# The message of a debug task with such a name is printed at the end, and replaces the structured messages of its play.
SUMMARY_PREFIX = "Summarize "
# It counts an announced change in check mode, after printing its own message.
STEP_CHOOSER = "Choose the next step"


def format_error(result: Mapping[str, Any]) -> str:
    """Return the message and command output of a failed task, or an empty string if the result has no message."""
    message = result.get("msg")
    if not message:
        return ""
    parts = message if isinstance(message, list) else [message]
    output = [result.get(key) for key in ("stdout", "stderr", "module_stdout", "module_stderr")]
    return "\n".join(str(part).strip() for part in (*parts, *output) if part)


class PlainErrorCallback(DefaultCallback):
    """Overrides the failure events of the default callback."""

    def __init__(self) -> None:
        super().__init__()
        self._reported = ("", "")

    def v2_runner_on_failed(self, result: Any, ignore_errors: bool = False) -> None:
        """Report a failed task. The items of a loop have already been reported."""
        # ignore_errors is part of the callback API. The default callback prints such a failure and marks it as ignored.
        if ignore_errors or not self._has_plain_text_error(result):
            super().v2_runner_on_failed(result, ignore_errors)
        elif not (result.task.loop and "results" in result.result):
            self._print_failure(result, f"fatal: [{self.host_label(result)}]: FAILED!")

    def v2_runner_item_on_failed(self, result: Any) -> None:
        """Report a failed loop item."""
        if self._has_plain_text_error(result):
            self._print_failure(
                result, f"failed: [{self.host_label(result)}] (item={self._get_item_label(result.result)})"
            )
        else:
            super().v2_runner_item_on_failed(result)

    def v2_runner_on_unreachable(self, result: Any) -> None:
        """Report an unreachable host."""
        if self._has_plain_text_error(result):
            ignored = " (ignored)" if result.task.ignore_unreachable else ""
            self._print_failure(result, f"fatal: [{self.host_label(result)}]: UNREACHABLE!{ignored}")
        else:
            super().v2_runner_on_unreachable(result)

    def _has_plain_text_error(self, result: Any) -> bool:
        # Ansible removes the message from the result of a no_log task, so the default callback handles those.
        return not self._display.verbosity and bool(format_error(result.result))

    def _print_failure(self, result: Any, heading: str) -> None:
        if self._last_task_banner != result.task._uuid:
            self._print_task_banner(result.task)
        self._handle_warnings(result.result)
        error = format_error(result.result)
        previous, self._reported = self._reported, (result.task._uuid, error)
        details = " Same error as above." if self._reported == previous else "\n" + textwrap.indent(error, "  ")
        color = constants.config.get_config_value("COLOR_ERROR")
        self._display.display(heading + details, color=color, stderr=self.get_option("display_failed_stderr"))


class BriefCallback(PlainErrorCallback):
    """Replaces the lines for plays and tasks with a StageLog, unless the run is verbose or shows skipped hosts."""

    # For actions, whose workers are forked from the process that runs the callback.
    is_active = False

    def __init__(self) -> None:
        super().__init__()
        self._started, self._next_wait_report = time.monotonic(), Deadline(SLOW_SECONDS)
        self._stage = StageLog("", self._started)
        self._advice: str | None = None
        self._reports: dict[str, None] = {}
        self._summaries: dict[str, None] = {}

    @property
    def _is_brief(self) -> bool:
        return not (self._display.verbosity or self.get_option("display_skipped_hosts"))

    def v2_playbook_on_play_start(self, play: Any) -> None:
        """Finish the previous stage."""
        BriefCallback.is_active = self._is_brief
        if self._is_brief:
            self._finish_stage()
            name, is_routine = play.get_name().strip(), "always" in play.tags
            self._play, self._stage = play, StageLog(name, time.monotonic(), bool(play.check_mode), is_routine)
        else:
            super().v2_playbook_on_play_start(play)

    def v2_playbook_on_task_start(self, task: Any, is_conditional: bool) -> None:
        """All hosts have finished the previous task, so its changes can be printed."""
        self._print_lines(self._stage.report_progress(time.monotonic()))
        self._next_wait_report.restart()
        super().v2_playbook_on_task_start(task, is_conditional)

    def v2_playbook_on_no_hosts_matched(self) -> None:
        """A play for a group that the inventory lacks is not worth a line."""
        if not self._is_brief:
            super().v2_playbook_on_no_hosts_matched()

    def v2_playbook_on_no_hosts_remaining(self) -> None:
        """The closing sentences name the failed hosts."""
        if not self._is_brief:
            super().v2_playbook_on_no_hosts_remaining()

    def v2_playbook_on_include(self, included_file: Any) -> None:
        """Report an included file."""
        if not self._is_brief:
            super().v2_playbook_on_include(included_file)

    def v2_runner_on_ok(self, result: Any) -> None:
        """Record a task's change, message and summary, and print its warnings."""
        if not self._is_brief:
            super().v2_runner_on_ok(result)
            return
        self._record_output(result)
        if result.is_changed() and result.task.name != STEP_CHOOSER:
            details = result.result.get("changes")
            lines = [line for line in details if isinstance(line, str)] if isinstance(details, list) else []
            # A role's tasks are named "FILE | Name".
            self._stage.record_change(
                result.task.name.rpartition(" | ")[2] or result.task.action, result.host.get_name(), lines
            )

    def v2_runner_item_on_ok(self, result: Any) -> None:
        """The task as a whole reports the change."""
        if self._is_brief:
            self._record_output(result)
        else:
            super().v2_runner_item_on_ok(result)

    def v2_runner_retry(self, result: Any) -> None:
        """Report a task that is waiting for a condition, at most once in SLOW_SECONDS."""
        if not self._is_brief:
            super().v2_runner_retry(result)
        elif self._next_wait_report.is_expired:
            self._next_wait_report.restart()
            self._print_lines([*self._stage.announce(), f"  {result.host.get_name()}: {result.task.name} (waiting)"])

    def v2_playbook_on_stats(self, stats: Any) -> None:
        """Say what happened and what to do next."""
        if not self._is_brief:
            super().v2_playbook_on_stats(stats)
            return
        self._finish_stage()
        counts, now = {host: stats.summarize(host) for host in stats.processed}, time.monotonic()
        is_check_mode = bool(context.CLIARGS.get("check"))
        outcome = describe_outcome(counts, now - self._started, self._advice or "", is_check_mode=is_check_mode)
        self._print_lines(["", *self._summaries, outcome])
        # The command line may name another playbook.
        self._started, self._stage, self._advice, self._summaries = now, StageLog("", now), None, {}

    def _record_output(self, result: Any) -> None:
        values, self._stage.has_run = result.result, True
        self._handle_warnings(values)
        if self._advice is None:
            self._advice = values.get("next_step_advice")
        if summary := values.get("closing_summary"):
            self._summaries[summary] = None
        # Like the default callback, show what `debug` prints. A loop's items have been shown already.
        if result.task.action not in constants._ACTION_DEBUG or "results" in values or result.task.no_log:
            return
        self._clean_results(values, result.task.action)
        if not isinstance(message := values.get("msg"), str):
            self._reports[f"  {result.host.get_name()}:{self._dump_results(values)}"] = None
        elif result.task.name.startswith(SUMMARY_PREFIX):
            self._summaries[message.strip()], self._reports = None, {}
        else:
            self._print_lines(
                [*self._stage.announce(), textwrap.indent(f"{result.host.get_name()}: {message.strip()}", "  ")]
            )

    def _finish_stage(self) -> None:
        self._print_lines([*self._stage.finish(time.monotonic()), *self._reports])
        self._reports = {}

    def _print_task_banner(self, task: Any) -> None:
        """In the brief output, only a failure or a diff has a banner."""
        if self._is_brief:
            self._stage.has_run = True
            self._print_lines(self._stage.announce())
        super()._print_task_banner(task)

    def _print_lines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self._display.display(line)
