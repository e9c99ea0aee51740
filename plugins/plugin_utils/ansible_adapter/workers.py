# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Ansible's process model: the main process imports an action, then forks one worker for each task and host."""

from __future__ import annotations

import contextlib
import math
import multiprocessing
import os
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.executor.task_queue_manager import TaskQueueManager

from ...module_utils.host.polling import wait_until

# The temporary directory that is private to the run and deleted when it ends. Ansible defines its constants at run time.
RUN_DIRECTORY = Path(vars(constants)["DEFAULT_LOCAL_TMP"])
MEMORY_DIRECTORY = "/dev/shm"


def get_main_pid() -> int:
    """Return the PID of ansible-playbook. Call this in a worker. The result changes if the main process has exited."""
    return os.getppid()


def register_worker_hook(hook: Callable[[], None]) -> None:
    """Call `hook` in each new worker before its task. Call this in the main process. Python ignores exceptions in the hook."""
    main = os.getpid()
    os.register_at_fork(after_in_child=lambda: hook() if get_main_pid() == main else None)


def fork_daemon(target: Callable[[], None]) -> None:
    """Run `target` in a copy of this worker, which keeps its connection and is detached from the terminal and the process group."""
    if child := os.fork():
        os.waitpid(child, 0)
        return
    try:
        os.setsid()
        if os.fork() == 0:
            devnull = os.open(os.devnull, os.O_RDWR)
            for descriptor in (0, 1, 2):
                os.dup2(devnull, descriptor)
            target()
    finally:
        os._exit(0)


def link_private_directory(link: Path) -> None:
    """Create a private directory with a link to it, unless the link exists. It is deleted when the run ends, even if that is killed.

    It is in memory where possible, so that its files do not outlast a power failure or a container either.
    """
    if link.exists():
        return
    main = get_main_pid() if multiprocessing.parent_process() else os.getpid()
    directory = tempfile.mkdtemp(
        prefix="holdfast-", dir=MEMORY_DIRECTORY if os.access(MEMORY_DIRECTORY, os.W_OK) else RUN_DIRECTORY
    )

    def delete_after_exit() -> None:
        # Another process's exit can only be polled for portably.
        wait_until(lambda: has_process_exited(main), math.inf, 0.2)
        shutil.rmtree(directory, ignore_errors=True)

    fork_daemon(delete_after_exit)
    # Another worker may have been first.
    with contextlib.suppress(FileExistsError):
        link.symlink_to(directory)


def has_process_exited(process: int) -> bool:
    """Return whether a process is gone or a zombie. /proc may hide one that belongs to another user."""
    try:
        with contextlib.suppress(PermissionError):
            os.kill(process, 0)
    except ProcessLookupError:
        return True
    return read_process_start_time(process) == "exited"


def read_process_start_time(process: int) -> str:
    """Return the process start time, used to detect PID reuse. It is `exited` for a zombie, and empty if it is unavailable."""
    try:
        # /proc may have been mounted in another PID namespace.
        if os.readlink("/proc/self") != str(os.getpid()):
            return ""
        fields = Path(f"/proc/{process}/stat").read_bytes().rpartition(b")")[2].decode().split()
    except OSError:
        return ""
    return "exited" if fields[0] == "Z" else fields[19]


def register_playbook_hook(hook: Callable[[Any], None]) -> None:
    """Call `hook` with None when a play starts, and with Ansible's AggregateStats when a playbook ends. Call this in the main process.

    A callback plugin would receive the same events, but a collection cannot enable one.
    """
    send = TaskQueueManager.send_callback

    def observe(manager: Any, event: str, *arguments: Any, **options: Any) -> Any:
        if event in ("v2_playbook_on_play_start", "v2_playbook_on_stats"):
            hook(arguments[0] if event.endswith("stats") else None)
        return send(manager, event, *arguments, **options)

    TaskQueueManager.send_callback = observe
