# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Knocks at TLS servers: which certificate each shows, and whose it takes."""

from __future__ import annotations

import hashlib
import socket
import ssl
import struct
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .endpoints import Endpoint, Handshake, Seen, problem

CONNECT_SECONDS = 5
# A server that refuses a certificate says so at once; one that takes it waits for a request. The second one is for the proof that a server
# trusts an authority: where a busy one is late to refuse, the rotation would take the old authority away too early.
REFUSAL_SECONDS = 0.5
PROOF_SECONDS = 3.0
PAUSE_SECONDS = 0.5
# Message of PostgreSQL's protocol: its length, then the code of SSLRequest.
SSL_REQUEST = struct.pack("!ii", 8, 80877103)
# A server as the options of a module have it.
ENDPOINT: dict[str, Any] = {
    "name": {"type": "str", "required": True},
    "address": {"type": "str", "required": True},
    "port": {"type": "int", "required": True},
    "certificate": {"type": "path", "required": True},
    "protocol": {"type": "str", "choices": ["tls", "postgresql"], "default": "tls"},
    "demands": {"type": "bool", "default": True},
    "clients": {"type": "bool", "default": False},
}


def problems(
    servers: Sequence[Mapping[str, Any]], ca_cert: str, strangers: Mapping[str, str], patience: float
) -> dict[str, str]:
    """Return what is wrong, by the name of the server, once nothing is or `patience` seconds are over.

    Parameters: servers, as ENDPOINT has them; strangers, paths of PEMs by the names of tls_check's options.
    """
    endpoints = [Endpoint(**server) for server in servers]
    deadline = time.monotonic() + patience
    with ThreadPoolExecutor(max_workers=max(1, len(endpoints))) as workers:
        while True:
            found = list(workers.map(lambda endpoint: inspect(endpoint, ca_cert, strangers), endpoints))
            if not any(found) or time.monotonic() >= deadline:
                break
            time.sleep(PAUSE_SECONDS)
    named = {f"{each.name} ({each.address}:{each.port})": text for each, text in zip(endpoints, found, strict=True)}
    return {name: text for name, text in named.items() if text}


def handshake(endpoint: Endpoint, ca_cert: str, client: str, seconds: float = REFUSAL_SECONDS) -> Handshake:
    """Connect with the client's PEM and see what the server shows, and whether it hangs up within seconds."""
    try:
        context = ssl.create_default_context(cafile=ca_cert)
        # The server is told by its certificate itself.
        context.check_hostname = False
        context.load_cert_chain(client)
        with socket.create_connection((endpoint.address, endpoint.port), CONNECT_SECONDS) as plain:
            if endpoint.protocol == "postgresql":
                plain.sendall(SSL_REQUEST)
                if plain.recv(1) != b"S":
                    return Handshake("it does not speak TLS")
            with context.wrap_socket(plain) as secure:
                certificate = secure.getpeercert(binary_form=True) or b""
                return Handshake("", hashlib.sha256(certificate).hexdigest(), stays(secure, seconds))
    except (OSError, ValueError) as error:
        return Handshake(" ".join(str(error).split()) or type(error).__name__)


def stays(secure: ssl.SSLSocket, seconds: float) -> bool:
    """Return whether the server keeps the connection: with TLS 1.3 it looks at the client's certificate after the handshake."""
    secure.settimeout(seconds)
    try:
        return bool(secure.recv(1))
    except TimeoutError:
        return True
    except OSError:
        return False


def digest_of(path: str) -> str:
    """Return the digest of the first certificate in a PEM. Raises OSError and ValueError."""
    with open(path, encoding="utf-8") as stream:
        text = stream.read()
    begin, end = text.index(ssl.PEM_HEADER), text.index(ssl.PEM_FOOTER) + len(ssl.PEM_FOOTER)
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(text[begin:end])).hexdigest()


def presents_certificate(endpoint: Endpoint, ca_cert: str) -> bool:
    """Return whether a server presents its certificate on disk, without waiting to see whether it rejects the client."""
    presented = handshake(endpoint, ca_cert, endpoint.certificate, seconds=0)
    return not presented.error and presented.shown == digest_of(endpoint.certificate)


def inspect(endpoint: Endpoint, ca_cert: str, strangers: Mapping[str, str]) -> str:
    """Return what is wrong with a server, or nothing.

    Parameters: strangers, paths of PEMs by the names of the module's options.
    """
    try:
        requested = digest_of(endpoint.certificate)
    except (OSError, ValueError) as error:
        return f"{endpoint.certificate} cannot be read ({error}): run the role tls"
    own = handshake(endpoint, ca_cert, endpoint.certificate)
    prefix = "clients_" if endpoint.clients else ""
    trusted, distrusted = (
        handshake(endpoint, ca_cert, strangers[prefix + kind], seconds)
        if prefix + kind in strangers and not own.error
        else None
        for kind, seconds in (("trusted", PROOF_SECONDS), ("distrusted", REFUSAL_SECONDS))
    )
    return problem(endpoint, requested, Seen(own, trusted, distrusted))
