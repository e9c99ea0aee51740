# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Client for the etcd JSON gateway (v3 API over HTTPS), using only the standard library.

Protocol: https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/ . Keys and values are base64-encoded, 64-bit numbers are strings,
and fields with default values are omitted.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import TypeVar

from ..host.polling import retry

Result = TypeVar("Result")

# Error messages from api/v3rpc/rpctypes/error.go.
EXPIRED_TOKEN_ERRORS = ("etcdserver: revision of auth store is old", "etcdserver: invalid auth token")
TRANSIENT_ERRORS = (
    "etcdserver: leader changed",
    "etcdserver: no leader",
    "etcdserver: not leader",
    "etcdserver: request timed out",
    "etcdserver: server stopped",
    "etcdserver: unhealthy cluster",
    "context deadline exceeded",
    "transport is closing",
)
AUTHENTICATE = "/v3/auth/authenticate"
AUTH_OFF = "etcdserver: authentication is not enabled"
WRONG_PASSWORD = "etcdserver: authentication failed, invalid user ID or password"
PAUSE_SECONDS = 0.5


class EtcdError(Exception):
    """A request to an etcd endpoint failed. message is the server or network error."""

    def __init__(self, endpoint: str, message: str) -> None:
        super().__init__(f"{endpoint}: {message}")
        self.message = message


class UnreachableError(EtcdError):
    """The connection was refused, timed out, or failed the TLS handshake."""


@dataclass(frozen=True)
class EtcdConnectionOptions:
    """Connection parameters. timeout is in seconds per request. previous_passwords are tried if the password is rejected."""

    endpoints: tuple[str, ...]
    ca_cert: str
    client_cert: str
    username: str | None = None
    password: str | None = None
    timeout: float = 5.0
    previous_passwords: tuple[str, ...] = ()


def build_argument_spec() -> dict[str, dict]:
    """Return the options of the documentation fragment `etcd`."""
    return {
        "endpoints": {"type": "list", "elements": "str", "required": True},
        "username": {"type": "str"},
        "password": {"type": "str", "no_log": True},
        "previous_passwords": {"type": "list", "elements": "str", "default": [], "no_log": True},
        "ca_cert": {"type": "path", "required": True},
        "client_cert": {"type": "path", "required": True},
        "timeout": {"type": "float", "default": 5},
    }


def parse_connection_options(params: dict) -> EtcdConnectionOptions:
    """Build the connection options from module parameters."""
    return EtcdConnectionOptions(
        endpoints=tuple(endpoint.rstrip("/") for endpoint in params["endpoints"]),
        ca_cert=params["ca_cert"],
        client_cert=params["client_cert"],
        username=params["username"],
        password=params["password"],
        timeout=params["timeout"],
        previous_passwords=tuple(params.get("previous_passwords", ())),
    )


class EtcdClient:
    """An etcd client that tries each endpoint in turn and renews expired tokens."""

    def __init__(self, connection: EtcdConnectionOptions) -> None:
        self._connection = connection
        self._token = ""
        # Try the last working endpoint first, so a dead member causes only one timeout.
        self._last_endpoint = ""
        try:
            context = ssl.create_default_context(cafile=connection.ca_cert)
            context.load_cert_chain(connection.client_cert)
        except (OSError, ssl.SSLError) as error:
            files = f"{connection.ca_cert}, {connection.client_cert}"
            raise UnreachableError(connection.endpoints[0], f"cannot use the certificates {files}: {error}") from error
        handlers = (urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
        self._opener = urllib.request.build_opener(*handlers)

    def log_in(self) -> bool:
        """Authenticate as the connection's user and return whether authentication is enabled. Raises EtcdError."""
        untried = [self._connection.password or "", *self._connection.previous_passwords]
        while True:
            try:
                self._token = self.fetch_token(self._connection.username or "", untried.pop(0))
                return True
            except EtcdError as error:
                if AUTH_OFF in error.message:
                    return False
                if WRONG_PASSWORD not in error.message or not untried:
                    raise

    def fetch_token(self, name: str, password: str) -> str:
        """Return a token for a user. Raises EtcdError with WRONG_PASSWORD or AUTH_OFF in its message."""
        return self._send_to_any_endpoint(AUTHENTICATE, {"name": name, "password": password})["token"]

    def is_valid_password(self, name: str, password: str) -> bool:
        """Return whether the user's password is correct. Raises EtcdError on any other failure."""
        try:
            self.fetch_token(name, password)
        except EtcdError as error:
            if WRONG_PASSWORD in error.message:
                return False
            raise
        return True

    def send_request(self, path: str, body: dict | None = None) -> dict:
        """Send a request to the first reachable member. Raises EtcdError."""
        try:
            return self._send_to_any_endpoint(path, body)
        except EtcdError as error:
            if not any(message in error.message for message in EXPIRED_TOKEN_ERRORS):
                raise
        self.log_in()
        return self._send_to_any_endpoint(path, body)

    def send_to_member(self, endpoint: str, path: str, body: dict | None = None) -> dict:
        """Send a request to a specific member. Raises EtcdError."""
        with (
            translate_request_errors(endpoint),
            self._open_response(endpoint, path, body or {}, self._connection.timeout) as response,
        ):
            return json.load(response)

    @contextlib.contextmanager
    def open_stream(self, path: str, body: dict, idle: float) -> Iterator[Iterator[dict]]:
        """Yield an iterator over a streaming response from the last working endpoint, or by default the first endpoint.

        Iteration stops after `idle` seconds without data, or when the member closes the stream. Raises EtcdError.
        """
        endpoint = self._last_endpoint or self._connection.endpoints[0]
        with translate_request_errors(endpoint):
            response = self._open_response(endpoint, path, body, idle)
        with response:
            yield parse_response_stream(response)

    def _send_to_any_endpoint(self, path: str, body: dict | None) -> dict:
        """Return the first response. Raises UnreachableError with all errors if there is none, and any other EtcdError at once."""
        endpoints, failures = sorted(self._connection.endpoints, key=lambda each: each != self._last_endpoint), []
        for endpoint in endpoints:
            try:
                answer = self.send_to_member(endpoint, path, body)
            except UnreachableError as error:
                failures.append(error)
            else:
                self._last_endpoint = endpoint
                return answer
        if len(failures) == 1:
            raise failures[0]
        raise UnreachableError(", ".join(endpoints), "; ".join(str(failure) for failure in failures))

    def _open_response(self, endpoint: str, path: str, body: dict, timeout: float) -> http.client.HTTPResponse:
        headers = {"Content-Type": "application/json"}
        if self._token and path != AUTHENTICATE:
            headers["Authorization"] = self._token
        request = urllib.request.Request(endpoint + path, json.dumps(body).encode(), headers, method="POST")
        return self._opener.open(request, timeout=timeout)


@contextlib.contextmanager
def translate_request_errors(endpoint: str) -> Iterator[None]:
    """Convert request errors raised in the block to EtcdError for this endpoint."""
    try:
        yield
    except urllib.error.HTTPError as error:
        raise EtcdError(endpoint, parse_error_message(error.read(), error.code)) from error
    except (TimeoutError, urllib.error.URLError, http.client.HTTPException, OSError, ValueError) as error:
        raise UnreachableError(endpoint, str(getattr(error, "reason", error)) or type(error).__name__) from error


def parse_response_stream(lines: Iterable[bytes]) -> Iterator[dict]:
    """Yield the result from each line of a stream until the connection times out or closes."""
    with contextlib.suppress(TimeoutError, http.client.HTTPException, OSError):
        for line in lines:
            yield json.loads(line).get("result", {})


def parse_error_message(body: bytes, code: int) -> str:
    """Extract the message from a gateway error response."""
    try:
        data = json.loads(body)
    except ValueError:
        data = None
    message = (data.get("message") or data.get("error")) if isinstance(data, dict) else None
    return message if isinstance(message, str) else f"HTTP {code}: {body[:200].decode(errors='replace').strip()}"


def retry_transient_errors(action: Callable[[], Result], seconds: float) -> Result:
    """Call `action` and return its result, retrying transient errors such as a missing leader for up to `seconds`.

    Raises EtcdError on timeout, or immediately if the error is not transient.
    """
    return retry(action, EtcdError, seconds, PAUSE_SECONDS, _is_transient_error)


def _is_transient_error(error: EtcdError) -> bool:
    return isinstance(error, UnreachableError) or any(message in error.message for message in TRANSIENT_ERRORS)
