# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The threads of the fencing agent that run the lease protocol."""

from __future__ import annotations

import contextlib
import itertools
import os
import select
import socket
import subprocess
import threading
from collections.abc import Callable, Mapping
from typing import Any, TextIO

from ..etcd.client import EtcdError
from ..etcd.keys import Keyspace
from ..host.agents.json_files import write_json
from ..host.agents.retries import run_forever
from ..host.polling import Deadline, wait_until
from ..patroni import agent, ha_loop
from ..patroni.rest import PatroniError
from . import protocol
from .holder import LeaseHolder
from .local_member import LocalMember, log
from .protocol import DcsState, Message
from .voter import LeaseVoter

HEARTBEAT_SECONDS = 0.25
REQUEST_SECONDS = 1.0
# A watch does not notice that its etcd member has been lost, so it is restarted after this much idle time.
WATCH_SECONDS = 30.0
RETRY_SECONDS = 0.5
STOP_SECONDS = 30.0
# The members get new passwords at different times, so the previous secret stays in use for this long.
ROTATION_SECONDS = 600.0
DATAGRAM_BYTES = 1024
ERRORS = (EtcdError, PatroniError, OSError, subprocess.TimeoutExpired)


class LeaseAgent:
    """Runs both sides of the protocol on a member. Raises OSError if Patroni's configuration or the UDP port is unavailable.

    `settings` has the seconds of the `lease`, the `patroni_port`, and the settings of LocalMember.
    The status for status.yml is written to `status_path`. `parse_yaml` is passed in because module_utils may not import PyYAML.
    """

    def __init__(self, settings: Mapping[str, Any], status_path: str, parse_yaml: Callable[[TextIO], Any]) -> None:
        self._settings, self._status_path, self._parse_yaml = settings, status_path, parse_yaml
        self._member = LocalMember(settings)
        self._holder, self._voter = (
            LeaseHolder(self._member, settings["lease"]),
            LeaseVoter(self._member, self._wake_patroni),
        )
        self._config: dict[str, Any] = {}
        self._config_time = 0
        # The current secret comes first.
        self._secrets: list[bytes] = []
        self._rotation = Deadline(0)
        self._keys: Keyspace | None = None
        self._state = DcsState({})
        self._is_state_outdated = threading.Event()
        self._wakeup = threading.Event()
        self._is_stopping = False
        self._blocker = ""
        self._load_config()
        self._socket = socket.socket(self._member.family, socket.SOCK_DGRAM)
        self._socket.bind(("", settings["patroni_port"]))
        self._socket.setblocking(False)

    def start(self) -> None:
        """Start the threads."""
        self._report("the agent has not reached etcd yet")
        self._start_thread(self._exchange_messages, "cannot exchange heartbeats", HEARTBEAT_SECONDS)
        self._start_thread(self._reconcile, "cannot update the lease", RETRY_SECONDS)
        self._start_thread(self._watch_keys, "cannot watch etcd", RETRY_SECONDS)

    def _start_thread(self, action: Callable[[], None], prefix: str, retry_delay: float) -> None:
        def run_once() -> None:
            try:
                action()
            except EtcdError:
                # A rebuilt etcd cluster can require a new login without saying that the token has expired.
                self._keys = None
                raise

        threading.Thread(target=run_forever, args=(run_once, ERRORS, prefix, retry_delay), daemon=True).start()

    def stop(self) -> None:
        """Cancel the term, which this host will no longer enforce, and wait until it blocks no connections."""
        self._is_stopping = True
        if self._keys:
            # If this fails, the voters find that only the agent has stopped.
            with contextlib.suppress(*ERRORS):
                self._holder.cancel_term(self._keys)
        wait_until(lambda: not self._member.has_blocked_peers(), STOP_SECONDS, HEARTBEAT_SECONDS)

    def _load_config(self) -> None:
        """Read Patroni's configuration if it has changed, as it does when certificates or passwords are rotated."""
        if (changed := os.stat(agent.CONFIG_PATH).st_mtime_ns) != self._config_time:
            with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
                config = self._parse_yaml(stream)
            secrets = (config["scope"], config["restapi"]["authentication"]["password"], config["etcd3"]["password"])
            self._config, self._config_time, self._keys = config, changed, None
            if (secret := "\0".join(secrets).encode()) not in self._secrets[:1]:
                self._secrets, self._rotation = [secret, *self._secrets[:1]], Deadline(ROTATION_SECONDS)
        if self._rotation.is_expired:
            self._secrets = self._secrets[:1]

    def _connect_to_etcd(self) -> Keyspace:
        if (keys := self._keys) is None:
            keys = self._keys = agent.connect_to_etcd_keyspace(self._config, REQUEST_SECONDS)
        return keys

    def _wake_patroni(self, state: DcsState) -> None:
        patroni = agent.create_patroni_client(self._config, REQUEST_SECONDS)
        ha_loop.trigger_ha_loops([patroni], ha_loop.build_noop_patch(state.parse(protocol.CONFIG)))

    def _exchange_messages(self) -> None:
        """Run one heartbeat interval. Nothing here may wait for etcd or the resolver."""
        interval = Deadline(HEARTBEAT_SECONDS)
        while not interval.is_expired and select.select([self._socket], [], [], interval.remaining)[0]:
            message = protocol.decode_message(self._socket.recv(DATAGRAM_BYTES), self._secrets)
            if message is None or message.sender not in self._member.peers:
                continue
            if message.kind == protocol.GRANT:
                self._holder.record_grant(message)
            elif grant := self._voter.respond(message):
                self._send(grant, message.sender)
            else:
                self._wakeup.set()
        if message := self._holder.enforce_expiry():
            for name in self._member.peers:
                self._send(message, name)

    def _send(self, message: Message, name: str) -> None:
        for secret, address in itertools.product(self._secrets, self._member.peers[name]):
            # An error is the same as a lost datagram.
            with contextlib.suppress(OSError):
                self._socket.sendto(protocol.encode_message(message, secret), (address, self._settings["patroni_port"]))

    def _watch_keys(self) -> None:
        """Mark the state as outdated when a key changes. Polling would need a TLS handshake each time."""
        self._member.resolve_peers()
        with self._connect_to_etcd().watch_names(WATCH_SECONDS) as names:
            self._is_state_outdated.set()
            for name in names:
                if name in protocol.WATCHED_KEYS:
                    self._is_state_outdated.set()

    def _reconcile(self) -> None:
        """Do the work of one interval that needs etcd."""
        self._wakeup.wait(HEARTBEAT_SECONDS)
        self._wakeup.clear()
        self._load_config()
        if self._voter.has_work:
            expired = self._voter.wait_for_expiry()
            self._voter.reconcile(self._connect_to_etcd(), expired)
        if self._is_stopping:
            return
        keys = self._connect_to_etcd()
        if self._is_state_outdated.is_set():
            self._is_state_outdated.clear()
            try:
                self._state = DcsState(keys.get_by_prefix(""))
            except EtcdError:
                self._is_state_outdated.set()
                raise
        term = self._holder.term
        self._report(self._holder.reconcile(keys, self._state))
        if term != self._holder.term:
            self._is_state_outdated.set()

    def _report(self, blocker: str) -> None:
        if blocker != self._blocker:
            write_json(self._status_path, {"seconds": self._settings["lease"], "blocker": blocker})
            log(f"holding no lease: {blocker}" if blocker else f"holding a lease of {self._settings['lease']:g} s")
            self._blocker = blocker
