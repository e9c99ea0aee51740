# SPDX-License-Identifier: Apache-2.0
"""Keep the local PgBouncer paused during a switchover, for a limited time.

The script pauses the pools (or, if armed, waits for an external pause) and notifies systemd. It resumes them once Patroni and the local
HAProxy agree on a new primary. It also resumes on a timeout, a stop request or an error, without depending on any other host.
systemd runs `pgbouncer-hold --release` afterward to resume any pools left paused, regardless of how the script exited.
"""

from __future__ import annotations

import itertools
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.runtime import send_command
from ansible_collections.holdfast.persistence.plugins.module_utils.haproxy.stats import list_up_servers, parse_stats
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json, write_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline
from ansible_collections.holdfast.persistence.plugins.module_utils.host.systemd.notify import notify_ready
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniClient, PatroniError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.auto_resume import (
    CONFIG_PATH,
    DEMOTION_SECONDS,
    PAUSE_MARKER,
    REPORT_PATH,
    PausedPoolAction,
    choose_paused_pool_action,
    is_running_primary,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.local_console import (
    connect_console,
    connect_process_console,
    is_paused,
    list_process_sockets,
    resume_all_pools,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.pause import (
    list_paused_databases,
    pause_all_pools,
    resume_databases,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.pools import parse_pools
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbouncer.processes import Console

POLL_SECONDS = 0.1
ARMED_POLL_SECONDS = 0.05
RESPONSE_SECONDS = 2.0

stop_requested = threading.Event()


def publish_report(report: dict[str, Any]) -> None:
    """Write the report, then notify systemd that the unit is ready."""
    write_json(REPORT_PATH, report)
    notify_ready()


class LocalPools:
    """The local PgBouncer processes. Methods raise OperationError."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._socket, self._user = config["socket"], config["user"]

    def is_paused(self) -> bool | None:
        """Return whether the pools are paused, or None if unknown. PgBouncer rejects a second PAUSE in any case."""
        with connect_console(self._socket, self._user, RESPONSE_SECONDS) as console:
            return is_paused(console)

    def list_paused_databases(self) -> list[str]:
        """Return the individually paused databases."""
        with connect_console(self._socket, self._user, RESPONSE_SECONDS) as console:
            return sorted(list_paused_databases(console.query("SHOW DATABASES")))

    def pause(self, seconds: float) -> None:
        """Pause the pools and disconnect session clients.

        Raises OperationError if transactions or logins do not finish within `seconds`.
        """
        deadline = Deadline(seconds)
        with connect_console(self._socket, self._user, seconds) as console:

            def run_command(command: str) -> list[dict[str, Any]]:
                console.set_timeout(max(POLL_SECONDS, deadline.remaining))
                return console.query(command)

            if ended := pause_all_pools(run_command):
                print(f"closed session-pooled connections to these databases: {', '.join(ended)}")

    def wait_until_paused(self, deadline: Deadline) -> bool:
        """Wait for an external pause and return whether one occurred. Assume it did if PgBouncer cannot report its state."""
        with connect_console(self._socket, self._user, RESPONSE_SECONDS) as console:
            while not stop_requested.is_set() and not deadline.is_expired:
                if is_paused(console) is not False:
                    return True
                stop_requested.wait(ARMED_POLL_SECONDS)
        return False

    def resume(self, before: list[str]) -> bool:
        """Resume all databases except those in `before`, and return whether anything was resumed.

        The processes are resumed separately, so that a failed one does not leave the others paused.
        """
        resumed, errors = False, []
        for path in list_process_sockets(self._socket):
            try:
                with Console([connect_process_console(path, self._user, RESPONSE_SECONDS)]) as console:
                    resumed |= bool(resume_databases(console.query, before))
                    resumed |= resume_all_pools(console)
            except OperationError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return resumed

    def describe_busy_pools(self) -> str:
        """Describe the non-session pools that still have active server connections."""
        with connect_console(self._socket, self._user, RESPONSE_SECONDS) as console:
            pools = parse_pools(console.query("SHOW POOLS"))
        busy = [
            f"{pool['database']}/{pool['user']}: {pool['servers_active']}"
            for pool in pools
            if pool["servers_active"] and pool["mode"] != "session"
        ]
        return ", ".join(busy) or "none"


class NewPrimaryWatcher:
    """Monitors the Patroni leader and the local HAProxy routes."""

    def __init__(self, config: dict[str, Any]) -> None:
        self._old = config["leader"]
        self._haproxy, self._backend = config["haproxy_socket"], config["backend"]
        self._clients = {
            name: PatroniClient(url, config["ca_cert"], config["client_cert"], RESPONSE_SECONDS)
            for name, url in config["members"].items()
        }
        self._candidates = [config["candidate"]] if config["candidate"] else sorted(set(self._clients) - {self._old})
        self._workers = ThreadPoolExecutor(max_workers=len(self._clients))

    def _is_primary(self, name: str) -> bool:
        try:
            return is_running_primary(self._clients[name].get("/primary"))
        except PatroniError:
            # The member is not a primary or did not respond.
            return False

    def route_to_new_primary(self) -> bool:
        """Point HAProxy at the new primary if there is one. Returns whether read-write connections now reach only that member.

        The old leader is not queried: it released the lock after PostgreSQL had stopped, and it responds slowly during the shutdown.
        """
        found = list(itertools.compress(self._candidates, self._workers.map(self._is_primary, self._candidates)))
        if not found:
            return False
        step = choose_paused_pool_action(self._old, found, self._read_haproxy_routes())
        if step.up or step.down:
            self._set_server_health(step)
            step = choose_paused_pool_action(self._old, found, self._read_haproxy_routes())
        return step.resume

    def _read_haproxy_routes(self) -> list[str]:
        try:
            return list_up_servers(
                parse_stats(send_command(self._haproxy, "show stat", RESPONSE_SECONDS)), self._backend
            )
        except (OSError, OperationError) as error:
            print(f"cannot read HAProxy server status: {error}", file=sys.stderr)
            return []

    def _set_server_health(self, step: PausedPoolAction) -> None:
        """Set the server health in HAProxy without waiting for its next health check."""
        commands = [f"set server {self._backend}/{step.up} health up"] if step.up else []
        commands += [f"set server {self._backend}/{name} health down" for name in step.down]
        try:
            for command in commands:
                if answer := send_command(self._haproxy, command, RESPONSE_SECONDS).strip():
                    print(f"HAProxy command '{command}' returned: {answer}", file=sys.stderr)
        except OSError as error:
            print(f"cannot update HAProxy, relying on its health checks: {error}", file=sys.stderr)


def wait_for_new_primary(watch: NewPrimaryWatcher | None, deadline: Deadline) -> str:
    """Wait until the pools can resume, and return the reason."""
    stop_requested.wait(min(DEMOTION_SECONDS, deadline.remaining))
    while not stop_requested.is_set():
        if deadline.is_expired:
            return "timeout"
        if watch and watch.route_to_new_primary():
            return "new primary"
        stop_requested.wait(POLL_SECONDS)
    return "requested"


def begin_pool_pause(pools: LocalPools, config: dict[str, Any], report: dict[str, Any]) -> Deadline | None:
    """Pause the pools or wait for an external pause. Return when it must end, or None if none occurred. Raises OperationError."""
    armed, held = Deadline(config["arm"]), Deadline(config["hold"])
    if config["arm"] > 0:
        report["state"] = "armed"
        publish_report(report)
        return Deadline(config["hold"]) if pools.wait_until_paused(armed) else None
    try:
        pools.pause(config["pause_timeout"])
    except OperationError as error:
        raise OperationError(
            f"timed out after {config['pause_timeout']:g} s with active connections: {pools.describe_busy_pools()} ({error})"
        ) from error
    report.update(state="paused", pause_took=round(held.elapsed, 3))
    publish_report(report)
    return held


def pause_pools_temporarily(config: dict[str, Any], report: dict[str, Any]) -> None:
    """Pause the pools, wait, and resume them, updating `report`. Raises OperationError and PatroniError."""
    pools = LocalPools(config)
    watch = NewPrimaryWatcher(config) if config["leader"] else None
    if pools.is_paused():
        raise OperationError("the pools are already paused (resume them on the admin console or with pgbouncer_pool)")
    before = pools.list_paused_databases()
    write_json(PAUSE_MARKER, before)
    deadline: Deadline | None = None
    try:
        deadline = begin_pool_pause(pools, config, report)
        if deadline is None:
            report["reason"] = "not paused"
            return
        report["reason"] = wait_for_new_primary(watch, deadline)
    finally:
        pools.resume(before)
        os.unlink(PAUSE_MARKER)
        report["seconds"] = round(deadline.elapsed, 3) if deadline else 0.0
    report["state"] = "resumed"


def resume_paused_pools() -> int:
    """Resume any pools left paused by a hold, and return the exit status."""
    if not os.path.exists(PAUSE_MARKER):
        return 0
    pools, before = LocalPools(read_json(CONFIG_PATH)), read_json(PAUSE_MARKER)
    try:
        if pools.resume(before):
            print("resumed the pools left paused by an earlier operation")
    except OperationError as error:
        print(f"failed to resume the pools: {error}", file=sys.stderr)
        return 1
    os.unlink(PAUSE_MARKER)
    return 0


def main() -> int:
    """Run the script and return the exit status."""
    if sys.argv[1:] == ["--release"]:
        return resume_paused_pools()
    signal.signal(signal.SIGTERM, lambda _signal, _frame: stop_requested.set())
    config = read_json(CONFIG_PATH)
    report: dict[str, Any] = {"run": config["run"], "state": "refused", "reason": "", "seconds": 0.0, "pause_took": 0.0}
    status = 0
    try:
        pause_pools_temporarily(config, report)
    except (OperationError, PatroniError) as error:
        report.update(state="refused", reason=str(error))
        status = 1
    write_json(REPORT_PATH, report)
    print(f"{report['state']} after {report['seconds']} s: {report['reason']}")
    return status
