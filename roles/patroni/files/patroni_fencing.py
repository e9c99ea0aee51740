# SPDX-License-Identifier: Apache-2.0
"""Fence an unresponsive primary, so that failover does not have to wait for the leader lock to expire.

This agent runs on every member. With a primary lease, the primary stops itself when the replicas no longer renew it (see fast_failover).

With a fencing command, the agent votes in etcd when the leader's host stops responding. Once a majority of the other members agree, one
of them runs the command. The leader lock is released only if the command succeeds and the host is still unreachable.
In all other cases, Patroni waits for the lock to expire as usual.
"""

from __future__ import annotations

import contextlib
import errno
import math
import os
import selectors
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError, retry_transient_errors
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import Keyspace
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover.lease_agent import LeaseAgent
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover.local_member import (
    ROUTE_PROTOCOL,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.retries import call_and_log_errors
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import Deadline, poll
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent, fencing
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniError

SETTINGS = "/etc/holdfast/patroni-fencing.json"
POLL_SECONDS = 0.25
PROBE_SECONDS = 0.5
REQUEST_SECONDS = 1.0
REVOKE_SECONDS = 20.0
VOTE_SECONDS = 5
ELECTION_SECONDS = 5.0
# Additional time for which a failed fencing attempt blocks other members from retrying.
RETRY_BLOCK_SECONDS = 60
REACHABLE_ERRNOS = (0, errno.ECONNREFUSED, errno.ECONNRESET)


def is_host_reachable(address: str, ports: list[int], seconds: float) -> bool:
    """Return whether any port accepts or refuses a connection. Either response shows that the host is powered on."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as waiting:
        for port in ports:
            link = stack.enter_context(socket.socket(family))
            link.setblocking(False)
            link.connect_ex((address, port))
            waiting.register(link, selectors.EVENT_WRITE, link)
        deadline = Deadline(seconds)
        while waiting.get_map() and (left := deadline.remaining):
            for key, _events in waiting.select(left):
                waiting.unregister(key.fileobj)
                # Errors such as "no route to host" come from the network, not from the host.
                if key.data.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) in REACHABLE_ERRNOS:
                    return True
    return False


def run_ip_command(*words: str) -> None:
    """Change this host's routes. Raises OSError."""
    done = subprocess.run(
        ["ip", *words, "proto", ROUTE_PROTOCOL], capture_output=True, text=True, timeout=10, check=False
    )
    if done.returncode:
        raise OSError(f"ip {' '.join(words)}: {done.stderr.strip()}")


@contextlib.contextmanager
def add_unreachable_route(address: str) -> Iterator[None]:
    """Add a temporary unreachable route, so that connections to the fenced host fail immediately.

    Otherwise, Patroni waits two seconds for the old leader to respond before acquiring the lock
    (fetch_nodes_statuses in 3.0 to 4.1).
    """
    family, length = ("-6", 128) if ":" in address else ("-4", 32)
    route = ("unreachable", f"{address}/{length}")
    try:
        run_ip_command(family, "route", "replace", *route)
    except OSError as error:
        print(f"cannot mark {address} as unreachable, so the election will be delayed: {error}", file=sys.stderr)
        yield
        return
    try:
        yield
    finally:
        run_ip_command(family, "route", "delete", *route)


class FencingAgent:
    """Monitors the leader, votes and fences. Methods raise OSError, EtcdError and PatroniError, and are retried on the next cycle."""

    def __init__(self, settings: dict[str, Any]) -> None:
        self._settings = settings
        with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
            self._config = yaml.safe_load(stream)
        self._name = str(self._config["name"])
        self._state = fencing.FencingState()
        self._address = ""
        self._lease = ""
        self._last_message = ""
        self._keys: Keyspace | None = None
        # The host failure may also leave etcd without a leader, so read etcd in the background to avoid delaying the probes.
        self._worker = ThreadPoolExecutor(max_workers=1)
        self._leader_query: Any = None

    def _connect_to_etcd(self) -> Keyspace:
        if self._keys is None:
            self._keys = agent.connect_to_etcd_keyspace(self._config, REQUEST_SECONDS)
        return self._keys

    def _read_leader_address(self) -> tuple[fencing.LeaderLease | None, str]:
        """Return the leader and its address. The address is empty if the leader is not a configured member.

        Both are passed to a command run as root. Any member can write to etcd, so its value is used only to select a configured member.
        """
        leader = self._read_leader(self._connect_to_etcd())
        if leader is None or leader.name == self._name:
            return leader, ""
        return leader, self._settings["members"].get(leader.name, "")

    def run_cycle(self) -> None:
        """Run one monitoring cycle."""
        if self._leader_query is None:
            self._leader_query = self._worker.submit(self._read_leader_address)
        leader = self._state.leader
        if self._leader_query.done():
            reading, self._leader_query = self._leader_query, None
            leader, self._address = reading.result()
        begun = time.monotonic()
        has_remote_leader = bool(leader and leader.name != self._name and self._address)
        answered = not has_remote_leader or is_host_reachable(self._address, self._settings["ports"], PROBE_SECONDS)
        self._state = fencing.record_leader_probe(self._state, leader, answered, begun)
        if leader and fencing.is_leader_unreachable(self._state, self._settings["silence"], time.monotonic()):
            self._vote_and_fence_leader(leader)
        elif self._state.unreachable_since is None:
            self._last_message = ""

    def _log_if_changed(self, text: str) -> None:
        """Log a message unless it repeats the previous one."""
        if text != self._last_message:
            print(text, flush=True)
        self._last_message = text

    def _vote_to_fence(self, keys: Keyspace, leader: fencing.LeaderLease) -> dict[str, str]:
        """Vote in etcd to fence the leader, and return all votes."""
        if not self._lease or not keys.renew_lease(self._lease):
            self._lease = keys.grant_lease(VOTE_SECONDS)
        keys.put(fencing.VOTES + self._name, leader.lease, self._lease)
        return {name: entry.value for name, entry in keys.get_by_prefix(fencing.VOTES).items()}

    def _vote_and_fence_leader(self, leader: fencing.LeaderLease) -> None:
        keys = self._connect_to_etcd()
        votes = self._vote_to_fence(keys, leader)
        urls = {name: url for name, url in agent.read_api_urls(keys).items() if name != leader.name}
        own_first = sorted(urls, key=lambda name: name != self._name)
        view = agent.fetch_cluster_view(self._config, [urls[name] for name in own_first], REQUEST_SECONDS)
        if reason := fencing.find_fencing_blocker(view.cluster, self._name, leader, view.is_synchronous_mode, votes):
            self._log_if_changed(f"{leader.name} is unreachable but will not be fenced: {reason}")
            return
        # Keep the token until it expires, whatever the outcome, so that the same leader is not fenced repeatedly.
        token = keys.grant_lease(int(self._settings["timeout"]) + RETRY_BLOCK_SECONDS)
        if not keys.create(fencing.TOKEN + leader.lease, f"{self._name} is fencing {leader.name}", token):
            keys.revoke_lease(token)
            self._log_if_changed(
                f"{leader.name} is unreachable; another member is fencing it or recently attempted to do so"
            )
            return
        if self._read_leader(keys) == leader:
            self._fence_leader(leader, keys)

    @staticmethod
    def _read_leader(keys: Keyspace) -> fencing.LeaderLease | None:
        found = keys.get(agent.LEADER)
        return fencing.LeaderLease(found.value, found.lease) if found else None

    def _fence_leader(self, leader: fencing.LeaderLease, keys: Keyspace) -> None:
        """Run the fencing command, and release the leader lock if it is safe to do so."""
        print(f"{leader.name} ({self._address}) is unreachable: powering it off", flush=True)
        begun = time.monotonic()
        status, output = self._run_fencing_command(leader)
        # Probe again, so that any response is known to have been sent after the command finished.
        answered = status == 0 and is_host_reachable(self._address, self._settings["ports"], 2 * PROBE_SECONDS)
        after = retry_transient_errors(lambda: self._read_leader(keys), REVOKE_SECONDS)
        if reason := fencing.find_lock_release_blocker(status, answered, leader, after):
            print(f"not releasing the leader lock held by {leader.name}: {reason}. {output}".strip(), file=sys.stderr)
            return
        with add_unreachable_route(self._address):
            # The fenced host may have been the etcd leader, so retry until a new one is elected.
            retry_transient_errors(lambda: keys.revoke_lease(leader.lease), REVOKE_SECONDS)
            print(
                f"powered off {leader.name} and released its leader lock in {time.monotonic() - begun:.1f} s",
                flush=True,
            )
            self._wait_for_new_leader(leader, keys)

    def _wait_for_new_leader(self, leader: fencing.LeaderLease, keys: Keyspace) -> None:
        """Wait up to ELECTION_SECONDS for a new leader."""
        for _attempt in poll(ELECTION_SECONDS, POLL_SECONDS):
            if retry_transient_errors(lambda: self._read_leader(keys), REVOKE_SECONDS) not in (None, leader):
                return

    def _run_fencing_command(self, leader: fencing.LeaderLease) -> tuple[int | None, str]:
        """Run the fencing command, and return its exit status (None on timeout) and last line of stderr."""
        words = fencing.render_fencing_command(self._settings["command"], leader.name, self._address)
        try:
            done = subprocess.run(
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                timeout=self._settings["timeout"],
                check=False,
            )
        except subprocess.TimeoutExpired:
            return None, ""
        lines = done.stderr.decode(errors="replace").strip().splitlines()
        return done.returncode, f"Command output: {lines[-1][:200]}" if lines else ""


def run_power_fencing(settings: dict[str, Any]) -> None:
    """Monitor the leader until terminated."""
    for family in ("-4", "-6"):
        # Remove any routes left by a previous instance that was killed.
        run_ip_command(family, "route", "flush")
    fence = FencingAgent(settings)
    last_error = ""
    for _cycle in poll(math.inf, POLL_SECONDS):
        last_error = call_and_log_errors(
            fence.run_cycle, (EtcdError, PatroniError, OSError), "fencing cycle failed", last_error
        )


def exit_after_thread_failure(failure: threading.ExceptHookArgs) -> None:
    """End the process, so that systemd restarts it. A lease that only some threads maintain would stop a healthy primary."""
    threading.__excepthook__(failure)
    os._exit(1)


def main() -> int:
    """Run until terminated."""
    settings = read_json(SETTINGS)
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    threading.excepthook = exit_after_thread_failure
    with contextlib.ExitStack() as stack:
        if settings["lease"]:
            status_path = os.path.join(os.environ["RUNTIME_DIRECTORY"], "status.json")
            lease_agent = LeaseAgent(settings, status_path, yaml.safe_load)
            stack.callback(lease_agent.stop)
            lease_agent.start()
        if settings["command"]:
            run_power_fencing(settings)
        signal.pause()
    return 0
