# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that acquires the run lock and holds it until ansible-playbook exits."""

from __future__ import annotations

import contextlib
import getpass
import json
import os
import shlex
import socket
import time

from ansible import context
from ansible.errors import AnsibleConnectionFailure

from ..modules._run_lock import ARGUMENTS
from ..plugin_utils.remote import RemoteAction

RENEWED_AFTER = 10


class ActionModule(RemoteAction):
    """Acquires the lock and, if it is newly acquired, starts a background process that renews it until the run ends."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, arguments = self.validate_argument_spec(ARGUMENTS)
        main = os.getppid()
        identity = identity_of(main)
        arguments.update(id=identity, who=who(main))
        try:
            answer = self._note(arguments, task_vars)
        except AnsibleConnectionFailure as error:
            # --limit can exclude a host that is down. ignore_unreachable would still end a play that has any_errors_fatal.
            self._display.warning(
                f"{self._task.delegate_to} is unreachable, so the run lock was not acquired on it: {error}"
            )
            return {**result, "changed": False, "taken": False}
        if is_dead(answer.get("holder", "")):
            answer = self._note({**arguments, "dead": answer["holder"]}, task_vars)
        if answer.get("taken"):
            self._keep(main, identity, arguments["path"])
        return {**result, **answer}

    def _note(self, arguments, task_vars):
        return self._execute_module(
            module_name="holdfast.persistence._run_lock", module_args=arguments, task_vars=task_vars
        )

    def _keep(self, main, identity, path):
        """Start the renewal process, detached from the terminal and the playbook's process group."""
        child = os.fork()
        if child:
            os.waitpid(child, 0)
            return
        try:
            os.setsid()
            if os.fork() == 0:
                self._renew(main, identity, path)
        finally:
            os._exit(0)

    def _renew(self, main, identity, path):
        nowhere = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(nowhere, descriptor)
        mine = f"grep -qsF {shlex.quote(identity)} {shlex.quote(path)}"
        # A reboot empties /run. A host that has left the cluster is not locked again, and `set -C` keeps another run's lock.
        note = shlex.quote(json.dumps({"id": identity, "who": who(main)}))
        restore = (
            f"test -e /etc/holdfast/cluster-name && install -d {shlex.quote(os.path.dirname(path))}"
            f" && set -C && printf '%s\\n' {note} > {shlex.quote(path)}"
        )
        due = time.monotonic() + RENEWED_AFTER
        while lives(main):
            time.sleep(0.5)
            if time.monotonic() >= due:
                due = time.monotonic() + RENEWED_AFTER
                # Ignore errors and retry at the next interval. The lock expires on a host that stays unreachable.
                with contextlib.suppress(Exception):
                    self._low_level_execute_command(f"if {mine}; then touch {shlex.quote(path)}; else {restore}; fi")
        with contextlib.suppress(Exception):
            self._low_level_execute_command(f"{mine} && rm -f {shlex.quote(path)}")


def identity_of(main):
    """Return a unique identifier for the run."""
    return f"{socket.gethostname()}:{main}:{started(main)}"


def who(main):
    """Describe the user, controller, playbooks and process that hold the lock."""
    playbooks = " ".join(os.path.basename(name) for name in context.CLIARGS.get("args", ()))
    return f"{getpass.getuser()} on {socket.gethostname()} ({playbooks}, process {main})"


def started(process):
    """Return the process start time, used to detect PID reuse, or an empty string if it is unavailable."""
    try:
        with open(f"/proc/{process}/stat", encoding="utf-8", errors="replace") as stream:
            return stream.read().rpartition(")")[2].split()[19]
    except OSError:
        return ""


def is_dead(identity):
    """Return whether a run was started on this controller and its process has exited."""
    machine, _colon, rest = identity.partition(":")
    process, _colon, begun = rest.partition(":")
    return machine == socket.gethostname() and process.isdigit() and bool(begun) and started(int(process)) != begun


def lives(process):
    """Return whether a process owned by the current user exists."""
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    return True
