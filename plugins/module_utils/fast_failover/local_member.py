# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What the lease protocol does on a member's host: kill PostgreSQL, probe a peer, and block the connections to one."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import sys
from collections.abc import Mapping
from typing import Any

from ..errors import OperationError
from ..host.files.content import read_text
from ..host.polling import Deadline
from ..host.process import run
from ..postgresql.client import SqlClient

# Marks the fencing agent's routes and routing rules. The number is unassigned in /etc/iproute2/rt_protos.
ROUTE_PROTOCOL = "199"
COMMAND_SECONDS = 10
# A new attempt recovers from a lost packet sooner than TCP's retransmission does.
CONNECT_SECONDS = 0.5
UPSTREAM_QUERY = """
SELECT NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_host <> %s)"""


def log(text: str) -> None:
    """Write a line to the journal."""
    sys.stderr.write(f"{text}\n")


def read_process_stat(process: str) -> tuple[str, str]:
    """Return a process's name and its parent's PID (proc_pid_stat(5)), or empty strings if it has exited."""
    try:
        with open(f"/proc/{process}/stat", encoding="utf-8", errors="replace") as stream:
            name, _parenthesis, fields = stream.read().partition("(")[2].rpartition(")")
    except OSError:
        return "", ""
    return name, fields.split()[1]


def probe_server(address: str, port: int, seconds: float) -> bool:
    """Return whether a PostgreSQL server responds, or its host still refuses connections after `seconds`. False takes that long.

    The kernel of a frozen host can accept a connection, so this waits for the server to close it, which the server does not log.
    A host that is going down refuses connections between the end of its processes and that of its network.
    """
    deadline, is_refused = Deadline(max(seconds, CONNECT_SECONDS)), False
    while not deadline.is_expired:
        attempt = Deadline(CONNECT_SECONDS if is_refused else min(CONNECT_SECONDS, deadline.remaining))
        try:
            with socket.create_connection((address, port), attempt.remaining + 0.01) as link:
                link.shutdown(socket.SHUT_WR)
                link.settimeout(deadline.remaining + 0.01)
                link.recv(1)
        except OSError as error:
            # Other errors, such as "no route to host", come from the network.
            is_refused = isinstance(error, (ConnectionRefusedError, ConnectionResetError))
            attempt.wait_to_retry(attempt.remaining)
        else:
            return True
    return is_refused


class LocalMember:
    """This host's member. Methods raise OSError and subprocess.TimeoutExpired.

    `settings` has the member's `name` and `socket`, the `postgresql_port` and `blocked_ports`, and the host of each of the `members`.
    """

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self.name: str = settings["name"]
        self.family = socket.AF_INET6 if ":" in settings["members"][self.name] else socket.AF_INET
        # The IP addresses of the other members, own family first. They are cached so that no lookup can delay a failover.
        self.peers: dict[str, list[str]] = {}

    def resolve_peers(self) -> None:
        """Update `peers`. A name that cannot be resolved keeps its previous addresses."""
        for name, host in self._settings["members"].items():
            if name != self.name:
                with contextlib.suppress(socket.gaierror):
                    found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
                    found.sort(key=lambda entry: entry[0] != self.family)
                    self.peers = {**self.peers, name: list(dict.fromkeys(str(entry[4][0]) for entry in found))}

    def find_postmaster(self) -> str:
        """Return the PID of the server on the cluster's port, or an empty string.

        Unlike postmaster.pid, the socket's lock file does not move with a major upgrade, and is not on the data disk.
        """
        process = read_text(f"{self._settings['socket']}.lock").partition("\n")[0]
        return process if process.isdigit() and read_process_stat(process)[0] == "postgres" else ""

    def kill_postgresql(self) -> None:
        """Kill the postmaster and its children. Unlike an immediate shutdown, this does not depend on a working postmaster."""
        if not (postmaster := self.find_postmaster()):
            return
        # A stopped postmaster starts no further backends.
        self._send_signal(postmaster, signal.SIGSTOP)
        children = [name for name in os.listdir("/proc") if name.isdigit() and read_process_stat(name)[1] == postmaster]
        for process in (*children, postmaster):
            self._send_signal(process, signal.SIGKILL)

    @staticmethod
    def _send_signal(process: str, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(process), number)

    def probe_peer(self, name: str, seconds: float) -> bool:
        """Return whether a member's PostgreSQL server or host responds. False is returned only after `seconds`."""
        return probe_server(self.peers[name][0], self._settings["postgresql_port"], seconds)

    def block_peer(self, name: str) -> None:
        """Close this host's connections to a member's `blocked_ports`, and make new ones fail at once."""
        for address in self.peers[name]:
            family, host = ("-6", f"[{address}]") if ":" in address else ("-4", address)
            for port in self._settings["blocked_ports"]:
                rule = ("to", address, "ipproto", "tcp", "dport", str(port), "unreachable", "protocol", ROUTE_PROTOCOL)
                run("ip", family, "rule", "add", *rule, seconds=COMMAND_SECONDS)
            # An open connection may have cached its route, and one that only waits for data would not notice the rule.
            sockets = " or ".join(f"dst {host}:{port}" for port in self._settings["blocked_ports"])
            run("ss", "--kill", "--tcp", sockets, seconds=COMMAND_SECONDS)

    def has_blocked_peers(self) -> bool:
        """Return whether block_peer() has added rules, in this process or in an earlier one."""
        # Unlike `flush`, `show` accepts a protocol but ignores it (iproute2 6.15).
        return f"proto {ROUTE_PROTOCOL}" in self._run_ip_rule("show")

    def unblock_peers(self) -> None:
        """Remove all rules that block_peer() has added."""
        self._run_ip_rule("flush", "protocol", ROUTE_PROTOCOL)

    @staticmethod
    def _run_ip_rule(*words: str) -> str:
        families = ("-4", "-6") if os.path.exists("/proc/net/if_inet6") else ("-4",)
        return "".join(run("ip", family, "rule", *words, seconds=COMMAND_SECONDS)[1] for family in families)

    def has_left_upstream(self, name: str) -> bool:
        """Return whether the local server has been promoted, or streams from a member other than the named one."""
        client = SqlClient(port=self._settings["postgresql_port"], connect_timeout=2, timeout=2)
        try:
            with client.connect() as connection:
                return bool(connection.fetch_value(UPSTREAM_QUERY, self._settings["members"].get(name, "")))
        except OperationError:
            # A server that is starting may still be configured to stream from that member.
            return False
