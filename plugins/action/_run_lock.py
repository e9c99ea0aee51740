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
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path
from uuid import uuid4

from ansible.errors import AnsibleConnectionFailure

from ..module_utils.host.polling import Deadline, wait_until
from ..module_utils.monitoring.status import run_history
from ..modules._run_lock import ARGUMENTS
from ..plugin_utils import run_state
from ..plugin_utils.ansible_adapter.actions import copy_action
from ..plugin_utils.ansible_adapter.variables import get_cli_option_values
from ..plugin_utils.ansible_adapter.workers import (
    fork_daemon,
    get_main_pid,
    has_process_exited,
    read_process_start_time,
)
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets import store

TICK_SECONDS = 0.25
RETRY_SECONDS = 2
COMMAND_SECONDS = 30
# The share of the expiration time for which a renewal is trusted. The rest allows a task that has just started to reach its host.
LEASE_SHARE = 0.75
RANDOM_ID = str(uuid4())
# The user who started a job in GitHub Actions or GitLab CI.
OPERATOR_VARIABLES = ("GITHUB_ACTOR", "GITLAB_USER_LOGIN")

# These are shell scripts, because a release upgrade can break Python on a host.
# `$claim` exists if this run has held the lock since the last boot, which empties /run. `$lock.begun` names the last run that acquired it.
RENEW = r"""
directory=$(dirname "$lock")
[ -d "$directory" ] || [ -e /etc/holdfast/cluster-name ] || { echo lock=unneeded; exit; }
umask 077; [ -d "$directory" ] || install -d "$directory" || exit
exec 9>>"$lock.guard" && flock -w 10 9 || exit
if ! grep -qsF "$id" "$lock"; then
  if [ -e "$claim" ] || { [ -e "$lock.begun" ] && [ "$alone" = True ]; }; then
    echo lock=lost; cat "$lock" 2>/dev/null || cat "$lock.begun"; exit
  fi
  # Another run has come first after a reboot. It fails on the other hosts, and then releases this one.
  [ ! -e "$lock" ] || { echo lock=contested; exit; }
  printf '%s\n' "$note" > "$lock" || exit
fi
touch "$lock" "$claim" || exit
exec 9>&-
for entry in $disruptions; do
  mkdir -p "$directory/disruptions" && echo $(($(date +%s) - ${entry#*=})) > "$claim.new" &&
    mv "$claim.new" "$directory/disruptions/${entry%=*}"
done
echo lock=held
# Return as soon as the lock changes, so that the next renewal reports it.
while [ $((ticks -= 1)) -ge 0 ] && read -r line < "$lock" && [ "${line#*"$id"}" != "$line" ]; do sleep "$tick"; done
"""
LOG = f'logger --tag {run_history.IDENTIFIER} -- "$record"'
RELEASE = r"""{ flock -w 10 9 && grep -qsF "$id" "$lock" && rm -f "$lock"; } 9>>"$lock.guard"; rm -f "$claim" """

# Ansible imports an action in its main process.
run_state.install_abort_hooks()
run_state.install_result_hooks()


class ActionModule(RemoteAction):
    """Acquires the lock and, if it is newly acquired, starts a background process that renews it until the run ends."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, arguments = self.validate_argument_spec(ARGUMENTS)
        main, host = get_main_pid(), self._task.delegate_to or task_vars["inventory_hostname"]
        run = describe_run(task_vars)
        who = f"{run['operator']} on {run['controller']} ({run['playbook']}, process {main})"
        arguments.update(id=build_run_id(main), who=who)
        sent = time.time()
        try:
            answer = self._acquire_lock(arguments, host, task_vars)
        except AnsibleConnectionFailure as error:
            # --limit can exclude a host that is down. ignore_unreachable would still end a play that has any_errors_fatal.
            self._display.warning(f"{host} is unreachable, so the run lock was not acquired on it: {error}")
            return {**result, "changed": False, "taken": False}
        if has_run_exited(answer.get("holder", "")):
            answer = self._acquire_lock({**arguments, "dead": answer["holder"]}, host, task_vars)
        if answer.get("taken") and run_state.extend_run_lock_lease(host, sent + LEASE_SHARE * arguments["seconds"]):
            renewer = LockRenewer(self._low_level_execute_command, main, host, arguments)
            fork_daemon(lambda: renewer.renew_until_exit(run, lambda: self._save_store(arguments, host, task_vars)))
        return {**result, **answer}

    def _acquire_lock(self, arguments, host, task_vars):
        """Run the module, which also brings the host's copy of the secret store up to date."""
        state = store.read_state()
        request = {"secret_store": state.build_host_request()} if state else {}
        answer = self._execute_module("holdfast.persistence._run_lock", {**arguments, **request}, task_vars=task_vars)
        if state and not answer.get("failed") and not self._task.check_mode:
            store.record_confirmation(host, state.digest)
        return answer

    def _save_store(self, arguments, host, task_vars):
        # The task has ended, and has deleted its temporary directory on the host.
        action = copy_action(self)
        action._acquire_lock({**arguments, "is_held": True}, host, task_vars)
        action.cleanup(force=True)


class LockRenewer:
    """Renews the lock on one host, and stops the run if it is lost. Copies the run's disruptions, secrets and record there."""

    def __init__(self, execute, main, host, arguments):
        self._execute, self._main, self._host, self._lock = execute, main, host, arguments
        self._disruptions, self._published, self._revision = set(), set(), ""

    def renew_until_exit(self, run, save_store):
        """Renew the lock until the run ends, then release it. run is its record, and save_store writes the secret store to the host."""
        output, record = "lock=held", {"id": self._lock["id"], **run}
        self._run_script(LOG, lambda: False, record=json.dumps(record))
        while not self._has_run_ended():
            # The shared state disappears when the run ends.
            with contextlib.suppress(OSError):
                self._disruptions, self._revision = run_state.read_service_disruptions(), store.read_digest()
                if not store.is_confirmed(self._host, self._revision):
                    call_with_timeout(save_store, COMMAND_SECONDS, self._has_run_ended)
                is_urgent = "lock=held" not in output or not self._disruptions <= self._published
                output = self._renew_lock(0 if is_urgent else self._lock["seconds"] / 6)
                # Retry after an error. The lease runs out if the host stays unreachable.
                if "lock=held" not in output:
                    wait_until(self._has_run_state_changed, RETRY_SECONDS, TICK_SECONDS)
        record["result"] = run_state.read_result() or "interrupted"
        self._run_script(f"{LOG}; {RELEASE}", lambda: False, record=json.dumps(record))
        with contextlib.suppress(OSError):
            run_state.extend_run_lock_lease(self._host, 0)

    def _renew_lock(self, seconds):
        """Renew the lock, then watch it for some seconds. Return the script's output."""
        sent, alone = time.time(), not run_state.has_run_lock_lease(other_than=self._host)
        # Send ages, because the controller's clock may differ. Alerts compare the start with their own, so it must not be too late.
        ages = [
            f"{name}={int(sent - start) + 2}"
            for name, start, ended in self._disruptions
            if not ended or (name, start, ended) not in self._published
        ]
        variables = {"ticks": int(seconds / TICK_SECONDS), "tick": TICK_SECONDS, "disruptions": " ".join(ages)}
        # Only the wait is interrupted, so that frequent changes cannot prevent a renewal.
        output = self._run_script(
            RENEW, lambda: seconds and self._has_run_state_changed(), seconds, alone=alone, **variables
        )
        if "lock=held" in output or "lock=unneeded" in output:
            run_state.extend_run_lock_lease(self._host, sent + LEASE_SHARE * self._lock["seconds"])
            self._published = self._disruptions
        elif "lock=contested" in output:
            run_state.extend_run_lock_lease(self._host, 0)
        elif "lock=lost" in output and not self._has_run_ended():
            run_state.abort_playbook_run(self._main, describe_lost_lock(self._host, self._lock["id"], output))
        return output

    def _has_run_ended(self):
        return bool(run_state.read_result()) or has_run_exited(self._lock["id"])

    def _has_run_state_changed(self):
        """Return whether the run has ended, or its disruptions or secrets have changed."""
        return (
            self._has_run_ended()
            or run_state.read_service_disruptions() != self._disruptions
            or store.read_digest() != self._revision
        )

    def _run_script(self, script, is_obsolete, seconds=0, **variables):
        """Return a script's output, or an empty string if it fails, takes too long or becomes obsolete."""
        path, identity = self._lock["path"], self._lock["id"]
        note = json.dumps({"id": identity, "who": self._lock["who"]})
        variables.update(lock=path, claim=f"{path}.{identity}", id=json.dumps(identity), note=note)
        command = "".join(f"{name}={shlex.quote(str(value))}; " for name, value in variables.items()) + script.strip()
        return call_with_timeout(lambda: self._execute(command)["stdout"], seconds + COMMAND_SECONDS, is_obsolete) or ""


def call_with_timeout(action, seconds, is_obsolete):
    """Return the result of an action on a host, or None if it fails, takes too long or becomes obsolete."""
    deadline = Deadline(seconds)

    def interrupt(*_details):
        if deadline.is_expired or is_obsolete():
            signal.setitimer(signal.ITIMER_REAL, 0)
            # Connection plugins catch and retry other exceptions.
            raise KeyboardInterrupt

    signal.signal(signal.SIGALRM, interrupt)
    # A daemon has nowhere to report an error. The run notices that a lease or a confirmation is missing.
    with contextlib.suppress(Exception, KeyboardInterrupt):
        try:
            signal.setitimer(signal.ITIMER_REAL, TICK_SECONDS, TICK_SECONDS)
            return action()
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
    return None


def describe_lost_lock(host, identity, output):
    """Return a sentence about the lock record that follows `lock=lost` in the output of RENEW."""
    with contextlib.suppress(ValueError, LookupError, TypeError):
        other = json.loads(output.partition("lock=lost")[2])
        if other["id"] != identity:
            return f"The lock on {host} was taken over by {other['who']}."
    return f"The lock on {host} was removed."


def read_pid_namespace_id():
    """Return an identifier for the space in which this process's PIDs are valid.

    Containers can share the host name, machine ID and boot ID, but two PID namespaces that exist at the same time on one kernel have
    different inode numbers (namespaces(7)).
    """
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        return f"{boot}-{os.stat('/proc/self/ns/pid').st_ino}"
    except OSError:
        # Without /proc, as on macOS, only the processes of this run share the identifier.
        return RANDOM_ID


def build_run_id(main):
    """Return a unique identifier for the run."""
    return f"{read_pid_namespace_id()}:{main}:{read_process_start_time(main)}"


def describe_run(task_vars):
    """Return the run's record (run_history.FIELDS) at its start."""
    names = (
        os.environ.get("HOLDFAST_OPERATOR"),
        task_vars.get("awx_user_name"),
        *map(os.environ.get, OPERATOR_VARIABLES),
    )
    commit = task_vars.get("awx_project_revision", "")
    if git := not commit and shutil.which("git"):
        command = [git, "-C", task_vars.get("inventory_dir") or ".", "describe", "--always", "--dirty", "--exclude=*"]
        commit = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return {
        "time": time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime()),
        "operator": str(next(filter(None, names), "") or getpass.getuser()),
        "controller": socket.gethostname(),
        "playbook": " ".join(os.path.basename(name) for name in get_cli_option_values("args")),
        "commit": str(commit),
        "result": run_history.UNFINISHED,
    }


def has_run_exited(identity):
    """Return whether a run was started in this PID namespace and its process is known to have exited."""
    controller, _colon, rest = identity.partition(":")
    process, _colon, start_time = rest.partition(":")
    if controller != read_pid_namespace_id() or not process.isdigit():
        return False
    return has_process_exited(int(process)) or (
        bool(start_time) and read_process_start_time(int(process)) not in ("", start_time)
    )
