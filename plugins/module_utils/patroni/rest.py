# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A mutual TLS client for Patroni's REST API. The server certificate is always verified."""

from __future__ import annotations

import base64
import http.client
import json
import socket
import ssl
import urllib.error
import urllib.request
from collections.abc import Mapping
from typing import Any

from ..host.polling import retry

PAUSE_SECONDS = 0.5


class PatroniError(Exception):
    """A request to Patroni failed.

    `found` describes the failure, and `status` is the HTTP status, if any. `remedy` has no final period, because callers embed the message.
    """

    def __init__(self, url: str, found: str, remedy: str, status: int | None = None) -> None:
        super().__init__(f"{url}: {found}. {remedy}")
        self.problem = found
        self.status = status

    @property
    def network_error(self) -> object:
        """The exception that caused the failure, if any, without urllib's wrapper."""
        return getattr(self.__cause__, "reason", self.__cause__)


class UntrustedCertificateError(PatroniError):
    """The member's certificate failed verification, so retrying will not help."""


class QuickAckSocket(ssl.SSLSocket):
    """A socket that does not delay its acknowledgments, which would make a request take 45 ms instead of 4 ms.

    Patroni leaves Nagle's algorithm on, so it holds back a response until its preceding TLS records are acknowledged (4.0.7).
    """

    def recv_into(self, *args: Any, **kwargs: Any) -> int:
        """Read into a buffer. The socket option is not permanent (tcp(7)), so it is set for each read."""
        self.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return super().recv_into(*args, **kwargs)


def get_api_credentials(config: Mapping[str, Any]) -> str:
    """Return USER:PASSWORD for write requests, or an empty string if none is configured."""
    found = (config.get("restapi") or {}).get("authentication") or {}
    return f"{found['username']}:{found['password']}" if found else ""


class PatroniClient:
    """A REST API client for one Patroni member. Raises PatroniError if the certificates cannot be loaded.

    url: base URL, such as https://192.0.2.11:8008.
    ca_cert, client_cert: PEM file paths. client_cert contains both the key and the certificate.
    timeout: request timeout in seconds.
    login: credentials from get_api_credentials(), used for write requests.
    retry_seconds: seconds to keep retrying after a conflict, or while the member reloads its password or certificate.
    """

    def __init__(
        self, url: str, ca_cert: str, client_cert: str, timeout: float, *, login: str = "", retry_seconds: float = 0
    ) -> None:
        self.url = url.rstrip("/")
        self._timeout = timeout
        self._login = login
        self._retry_seconds = retry_seconds
        try:
            context = ssl.create_default_context(cafile=ca_cert)
            context.load_cert_chain(client_cert)
        except (OSError, ssl.SSLError) as error:
            raise PatroniError(
                self.url,
                f"cannot load {ca_cert} and {client_cert}: {error}",
                "Run the tls role, or correct ca_cert and client_cert",
            ) from error
        context.sslsocket_class = QuickAckSocket
        # Ignore proxy environment variables and connect to members directly.
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        )

    def get(self, path: str) -> Any:
        """Send a GET request and return the JSON response. Raises PatroniError on an HTTP or connection error."""
        return self._request_json("GET", path)

    def get_allowing_503(self, path: str = "/patroni") -> Any:
        """Like get(), but also accept status 503, which Patroni returns while PostgreSQL is down."""
        return self._request_json("GET", path, accepts_503=True)

    def patch(self, path: str, body: Any) -> Any:
        """Send a PATCH request and return the JSON response. Raises PatroniError."""
        return self._request_json("PATCH", path, body)

    def post(self, path: str, body: Any, timeout: float) -> str:
        """Send a POST request and return the response text. `timeout` is in seconds. Raises PatroniError."""
        return self._send_with_retries("POST", path, body, timeout).decode(errors="replace").strip()

    def _request_json(self, method: str, path: str, body: Any = None, accepts_503: bool = False) -> Any:
        text = self._send_with_retries(method, path, body, self._timeout, accepts_503)
        try:
            return json.loads(text)
        except ValueError as error:
            raise PatroniError(
                self.url + path,
                f"the response is not valid JSON: {text[:200]!r}",
                "Check that the URL points to Patroni's REST API",
            ) from error

    def _send_with_retries(self, method: str, path: str, body: Any, timeout: float, accepts_503: bool = False) -> bytes:
        def is_transient(error: PatroniError) -> bool:
            # In patroni/api.py, a PATCH gets 409 if it loses the compare-and-set, and a reload that changes a TLS option
            # closes the listening socket, which resets the connections in its queue. Only a POST is not idempotent.
            reset = isinstance(error.network_error, ConnectionResetError)
            return error.status == 401 or (method != "POST" and (error.status == 409 or reset))

        return retry(
            lambda: self._send_request(method, path, body, timeout, accepts_503),
            PatroniError,
            self._retry_seconds,
            PAUSE_SECONDS,
            is_transient,
        )

    def _send_request(self, method: str, path: str, body: Any, timeout: float, accepts_503: bool) -> bytes:
        url = self.url + path
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data=data, method=method)
        if data is not None:
            request.add_header("Content-Type", "application/json")
            if self._login:
                request.add_header("Authorization", "Basic " + base64.b64encode(self._login.encode()).decode())
        try:
            with self._opener.open(request, timeout=timeout) as response:
                return bytes(response.read())
        except urllib.error.HTTPError as error:
            text = error.read()
            if not (accepts_503 and error.code == 503):
                raise _build_http_error(url, method, error.code, text) from error
            return bytes(text)
        except (OSError, http.client.HTTPException) as error:
            reason = getattr(error, "reason", "") or error
            if isinstance(getattr(error, "reason", None), ssl.SSLCertVerificationError):
                raise UntrustedCertificateError(
                    url, f"the server certificate is not trusted: {reason}", "Run the tls role, or correct ca_cert"
                ) from error
            raise PatroniError(
                url, f"no response: {reason}", "Check that Patroni is running on that host (journalctl -u patroni)"
            ) from error


def _build_http_error(url: str, method: str, status: int, text: bytes) -> PatroniError:
    remedies = {
        401: "The member rejected the restapi password from this host's /etc/patroni/config.yml. Run site.yml",
        403: "The member rejected this host's address or certificate. Run the task on a host in the postgresql group",
        409: "The configuration was modified concurrently. Rerun the playbook",
        502: "The configuration was not found in etcd. Check that the cluster has been bootstrapped",
        503: "Check that etcd is reachable and that the cluster has been bootstrapped",
    }
    remedy = remedies.get(status, "See the member's journal (journalctl -u patroni)")
    return PatroniError(
        url, f"{method} returned {status}: {text[:200].decode(errors='replace').strip()}", remedy, status
    )
