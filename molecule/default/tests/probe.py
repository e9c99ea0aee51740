# SPDX-License-Identifier: Apache-2.0
"""Probe ports from the local host without TLS, without a client certificate, or with one, and report the results.

Reads {"certificates": {name: {"certificate": PEM, "key": PEM}}, "ca": PEM, "probes": [[address, port, protocol, manner]]}
from standard input and writes one result per probe: "served" or the failure reason. manner is "plain", "anonymous" (TLS without
a certificate), or a certificate name. The script runs on the managed hosts, so it uses only the standard library.

A probe counts as served as soon as the service responds, so an unauthorized connection is detected even if the service rejects it
later. The criteria are a status below 400 for HTTP, an authentication request for PostgreSQL, any reply for Valkey, and the greeting
for pgBackRest. The cluster bus never sends first, so a connection that stays open counts as served.
"""

from __future__ import annotations

import json
import os
import socket
import ssl
import struct
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

TIMEOUT_SECONDS = 20
# The kernel completes a handshake even on a busy host. This allows for two retransmissions before a port counts as filtered.
CONNECT_SECONDS = 4
# How long the cluster bus has to keep a connection open to count as serving it: on a busy machine it is late to close one, too.
RETRY_SECONDS = 5
POSTGRESQL_TLS = struct.pack("!II", 8, 80877103)


def build_postgresql_startup() -> bytes:
    """Return the message that begins a PostgreSQL session (protocol 3.0)."""
    body = struct.pack("!I", 196608) + b"user\0orderuser\0database\0orderdb\0\0"
    return struct.pack("!I", len(body) + 4) + body


REQUESTS = {
    "http": b"GET %s HTTP/1.0\r\nHost: probe\r\n\r\n",
    "postgresql": build_postgresql_startup(),
    "valkey": b"PING\r\n",
    "bus": b"PING\r\n",
    "pgbackrest": b"PING\r\n",
}


def evaluate_http_reply(reply: bytes) -> str:
    line = reply.split(b"\r\n", 1)[0].decode("latin-1")
    return "served" if line.startswith("HTTP/") and int(line.split()[1]) < 400 else f"answered {line!r}"


def evaluate_postgresql_reply(reply: bytes) -> str:
    return "served" if reply[:1] == b"R" else f"answered {reply[5:].decode('latin-1')!r}"


def evaluate_valkey_reply(reply: bytes) -> str:
    return "served" if reply[:1] in b"+-:$*" else f"answered {reply!r}"


def evaluate_pgbackrest_reply(reply: bytes) -> str:
    return "served" if b'"pgBackRest"' in reply else f"answered {reply!r}"


EVALUATORS = {
    "http": evaluate_http_reply,
    "postgresql": evaluate_postgresql_reply,
    "valkey": evaluate_valkey_reply,
    "pgbackrest": evaluate_pgbackrest_reply,
}


def send_first_message(connection: socket.socket, protocol: str) -> str:
    """Send the protocol's first message and evaluate the response."""
    protocol, _colon, path = protocol.partition(":")
    request = REQUESTS[protocol]
    if protocol == "bus":
        # Over TLS the first bytes would be taken for a packet: wait in silence. Without TLS they are the probe.
        if not isinstance(connection, ssl.SSLSocket):
            connection.sendall(request)
        connection.settimeout(RETRY_SECONDS)
        try:
            return "closed" if connection.recv(1) == b"" else "answered"
        except TimeoutError:
            return "served"
    # Over TLS pgBackRest speaks first. Without TLS the bytes are the probe.
    if protocol != "pgbackrest" or not isinstance(connection, ssl.SSLSocket):
        connection.sendall(request % path.encode() if protocol == "http" else request)
    reply = connection.recv(4096)
    return EVALUATORS[protocol](reply) if reply else "closed"


def create_tls_context(question: dict, manner: str, directory: str) -> ssl.SSLContext:
    """Return the TLS settings of a client. Only the cluster's own clients look at the server's certificate."""
    known = manner not in {"anonymous", "untrusted"}
    context = ssl.create_default_context(cadata=question["ca"]) if known else ssl._create_unverified_context()
    if manner != "anonymous":
        path = os.path.join(directory, manner + ".pem")
        context.load_cert_chain(path)
    return context


def try_connection(question: dict, directory: str, door: tuple[str, int, str], manner: str) -> str:
    """Open a connection, as plain text or over TLS, and return what the service made of it. Raises OSError."""
    address, port, protocol = door
    with socket.create_connection((address, port), CONNECT_SECONDS) as connection:
        connection.settimeout(TIMEOUT_SECONDS)
        if manner == "plain":
            return send_first_message(connection, protocol)
        if protocol == "postgresql":
            connection.sendall(POSTGRESQL_TLS)
            if connection.recv(1) != b"S":
                return "no TLS offered"
        context = create_tls_context(question, manner, directory)
        with context.wrap_socket(connection, server_hostname=address) as secured:
            return send_first_message(secured, protocol)


def probe_port(question: dict, directory: str, one: list) -> str:
    """Return the verdict of one probe."""
    address, port, protocol, manner = one
    try:
        return try_connection(question, directory, (address, port, protocol), manner)
    except ssl.SSLError as error:
        return f"TLS: {error.reason}"
    except ConnectionRefusedError:
        return "NOBODY LISTENS"
    except TimeoutError:
        return "NO ANSWER"
    except OSError as error:
        return f"cut off: {error}"


def main() -> None:
    """Answer the question on standard input."""
    question = json.load(sys.stdin)
    with tempfile.TemporaryDirectory() as directory:
        for name, pair in question["certificates"].items():
            with open(os.path.join(directory, name + ".pem"), "w", encoding="ascii") as stream:
                stream.write(pair["key"] + pair["certificate"])
        with ThreadPoolExecutor(16) as pool:
            verdicts = pool.map(lambda one: probe_port(question, directory, one), question["probes"])
            json.dump(list(verdicts), sys.stdout)


if __name__ == "__main__":
    main()
