# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""State that ansible-playbook shares with its workers and with the processes that renew the run lock.

The state is kept in Ansible's temporary directory on the controller, which is private to the run and deleted when the run ends.
"""

from __future__ import annotations

import atexit
import contextlib
import json
import os
import shutil
import signal
import sys
import time
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, unquote

from ansible.utils.display import Display

from ..module_utils.host.files.content import read_text, replace_file
from ..module_utils.host.polling import poll, wait_until
from ..module_utils.monitoring.status.run_history import UNCHANGED
from .ansible_adapter.workers import RUN_DIRECTORY, get_main_pid, register_playbook_hook, register_worker_hook

# One file per lock host. Its modification time is the time until which no other run can take over the lock there.
LEASES = RUN_DIRECTORY / "holdfast-leases"
# One file per disrupted service, named HOST,SERVICE. It contains the start time, followed by ENDED once the service is back.
DISRUPTIONS = RUN_DIRECTORY / "holdfast-disruptions"
ENDED = "ended"
STOP_REASON = RUN_DIRECTORY / "holdfast-stop-reason"
# How long a task waits for a renewal, in seconds. After a reboot of the only lock host, the connection must first time out.
RENEWAL_TIMEOUT = 120
# Exists once a module of the collection has changed something or failed, on any host.
CHANGE_MARKER = RUN_DIRECTORY / "holdfast-changed"
# The result of the run, which is written when ansible-playbook begins to exit. It then waits this many seconds for the lock's release.
RESULT = RUN_DIRECTORY / "holdfast-result"
RELEASE_TIMEOUT = 5
# One directory per host, with the result of each request that the host satisfies (service_action.py), and their lifetime in seconds.
CACHED_RESULTS = RUN_DIRECTORY / "holdfast-satisfied"
CACHED_RESULT_SECONDS = 120


def extend_run_lock_lease(host: str, until: float) -> bool:
    """Record that the lock on a host is safe until a Unix time. Return whether the host is new."""
    LEASES.mkdir(exist_ok=True)
    path = LEASES / quote(host, safe="")
    is_new = not path.exists()
    if is_new:
        path.touch()
    os.utime(path, (until, until))
    return is_new


def list_leased_hosts() -> list[str]:
    """Return the hosts on which the lock is safe."""
    now = time.time()
    return [unquote(path.name) for path in LEASES.glob("*") if path.stat().st_mtime > now]


def has_run_lock_lease(other_than: str = "") -> bool:
    """Return whether the lock is safe on at least one host. That is enough, because another run needs every host that it can reach."""
    return any(host != other_than for host in list_leased_hosts())


def abort_playbook_run(main: int, reason: str) -> None:
    """End the ansible-playbook process `main` with an error. The first reason is reported."""
    if not STOP_REASON.exists():
        replace_file(str(STOP_REASON), reason, mode=0o600)
    os.kill(main, signal.SIGUSR2)


def require_run_lock_lease(main: int) -> None:
    """Return once this worker of the ansible-playbook process `main` may start a task. Otherwise, end the worker and the run."""
    # The lease may have expired, for example while a laptop was suspended.
    if get_main_pid() == main and (not LEASES.exists() or (has_run_lock_lease() and not STOP_REASON.exists())):
        return
    # Python ignores exceptions in a fork hook and would run the task. These occur only if the main process is gone.
    with contextlib.suppress(OSError):
        for inherited in (signal.SIGINT, signal.SIGTERM):
            signal.signal(inherited, signal.SIG_DFL)
        for _attempt in poll(RENEWAL_TIMEOUT, 0.1):
            if get_main_pid() != main or STOP_REASON.exists():
                break
            if has_run_lock_lease():
                return
        abort_playbook_run(
            main, f"The lock has expired, and no host could be reached to renew it for {RENEWAL_TIMEOUT} s."
        )
    os._exit(1)


def install_abort_hooks() -> None:
    """Enable abort_playbook_run for this process, and require a lease for each task that it starts.

    A failed task would not stop the run, because `rescue` and `always` sections and the other hosts would continue.
    """
    main = os.getpid()

    def exit_with_reason(*_details: object) -> None:
        signal.signal(signal.SIGUSR2, signal.SIG_IGN)
        Display().error(
            f"This run was stopped because it lost the run lock. {STOP_REASON.read_text(encoding='utf-8')} The operation may be"
            " incomplete. Wait for any other run to finish, check the cluster with status.yml, then rerun the playbook."
        )
        sys.exit(2)

    signal.signal(signal.SIGUSR2, exit_with_reason)
    register_worker_hook(lambda: require_run_lock_lease(main))


def install_result_hooks() -> None:
    """Publish the result of this ansible-playbook process when it exits, and wait until the lock hosts have logged it.

    In a container, the processes that renew the lock would otherwise end with this one.
    """
    totals: list[Any] = [None]

    def publish_result() -> None:
        if LEASES.exists():
            replace_file(str(RESULT), describe_result(totals[-1]), mode=0o600)
            wait_until(lambda: not has_run_lock_lease(), RELEASE_TIMEOUT, 0.02)

    register_playbook_hook(totals.append)
    # Exit handlers run in reverse order, so this one runs before Ansible deletes its temporary directory.
    atexit.register(publish_result)


def describe_result(totals: Any) -> str:
    """Return the result for the record of runs. totals is Ansible's AggregateStats, or None if the playbook did not end."""
    if totals is None:
        return "interrupted"
    if not totals.changed and is_run_unchanged():
        return UNCHANGED
    return "failed" if any((*totals.failures.values(), *totals.dark.values())) else "succeeded"


def read_result() -> str:
    """Return the result of the run, or an empty string if it has not begun to exit."""
    return read_text(str(RESULT))


def record_disruption_start(host: str, service: str, start: float) -> bool:
    """Record that the run has been disrupting a service since a Unix time. Return False if it was doing so already."""
    path = DISRUPTIONS / quote(f"{host},{service}", safe=",@")
    if path.exists() and ENDED not in path.read_text():
        return False
    DISRUPTIONS.mkdir(exist_ok=True)
    replace_file(str(path), f"{start:.3f}", mode=0o600)
    return True


def record_disruption_end(host: str, service: str) -> None:
    """Record that the run is no longer disrupting a service."""
    path = DISRUPTIONS / quote(f"{host},{service}", safe=",@")
    if path.exists() and ENDED not in (start := path.read_text()):
        replace_file(str(path), f"{start} {ENDED}", mode=0o600)


def read_service_disruptions() -> set[tuple[str, float, bool]]:
    """Return the run's disruptions as (file name, start time, whether it has ended)."""
    texts = {path.name: path.read_text() for path in DISRUPTIONS.glob("[!.]*")}
    return {(name, float(text.split()[0]), ENDED in text) for name, text in texts.items()}


def is_run_unchanged() -> bool:
    """Return whether no module of the collection has changed anything or failed in this run."""
    return not CHANGE_MARKER.exists()


def cache_unchanged_results(host: str, results: Mapping[str, Mapping[str, Any]]) -> None:
    """Record the results of the requests that a host satisfies, by digest, in place of any earlier ones."""
    directory = CACHED_RESULTS / quote(host, safe="")
    if directory.exists():
        shutil.rmtree(directory)
    directory.mkdir(parents=True)
    for digest, result in results.items():
        (directory / quote(digest, safe="")).write_text(json.dumps(result), encoding="utf-8")


def has_cached_results(host: str) -> bool:
    """Return whether cache_unchanged_results has been called for a host."""
    return (CACHED_RESULTS / quote(host, safe="")).exists()


def pop_cached_result(host: str, digest: str) -> dict[str, Any]:
    """Remove and return the result of a request, or return an empty dictionary if it is unknown or may be out of date."""
    path = CACHED_RESULTS / quote(host, safe="") / digest
    if not (is_run_unchanged() and path.exists() and time.time() - path.stat().st_mtime < CACHED_RESULT_SECONDS):
        return {}
    result: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
    path.unlink()
    return result
