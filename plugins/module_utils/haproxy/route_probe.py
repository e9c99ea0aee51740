# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Connect through each load balancer port to find out which server clients reach."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ..postgresql.client import QueryTimeoutError, SqlClient, SqlError, build_tls_parameters

# Names are qualified, because the safe session settings would hide those that SETTINGS_QUERY is meant to read.
IDENTITY_QUERY = "SELECT pg_catalog.host(pg_catalog.inet_server_addr()), pg_catalog.pg_is_in_recovery()"
SETTINGS_QUERY = "SELECT name, pg_catalog.current_setting(name) FROM pg_catalog.unnest(%s::pg_catalog.text[]) AS name"

ARGUMENTS: dict[str, Any] = {
    # Load balancer and PostgreSQL addresses by host name, and ports by purpose.
    "balancers": {"type": "dict", "required": True},
    "members": {"type": "dict", "required": True},
    "ports": {"type": "dict", "required": True},
    "login_user": {"type": "str", "default": "pgbouncer"},
    "login_password": {"type": "str", "required": True},
    "login_db": {"type": "str", "default": "postgres"},
    # PostgreSQL settings to read from the first writable server.
    "settings": {"type": "list", "elements": "str", "default": []},
    "ca_cert": {"type": "path", "required": True},
    "client_cert": {"type": "path", "required": True},
    "timeout": {"type": "int", "default": 5},
}


def probe_routes(params: dict[str, Any]) -> dict[str, Any]:
    """Probe all load balancer ports in parallel, and return the servers reached and the primary's settings.

    This tests the actual client path instead of relying on HAProxy's status. See ARGUMENTS for `params`. Raises OperationError.
    """
    prober = RouteProber(params)
    places = [(balancer, port) for balancer in params["balancers"] for port in params["ports"]]
    with ThreadPoolExecutor(max_workers=max(1, len(places))) as workers:
        found = list(workers.map(prober.probe_port, places))
    return {
        "answers": [answer for answer, _settings in found],
        "settings": next((settings for _answer, settings in found if settings), {}),
    }


class RouteProber:
    """Probes load balancer ports. See ARGUMENTS for `params`. Methods raise OperationError if no PostgreSQL driver is installed."""

    def __init__(self, params: dict[str, Any]) -> None:
        self._params = params
        self._names = {address: name for name, address in params["members"].items()}

    def probe_port(self, where: tuple[str, str]) -> tuple[dict[str, Any], dict[str, str]]:
        """Probe a (load balancer, port) pair, and return the timed result and, for a primary, its settings."""
        begun = time.monotonic()
        answer, settings = self._query_route(*where)
        return {**answer, "seconds": round(time.monotonic() - begun, 4)}, settings

    def _query_route(self, balancer: str, port: str) -> tuple[dict[str, Any], dict[str, str]]:
        answer = {"balancer": balancer, "port": port, "member": "", "replica": None, "error": ""}
        params = self._params
        client = SqlClient(
            params["balancers"][balancer],
            params["ports"][port],
            params["login_user"],
            params["login_password"],
            # The PostgreSQL certificate includes the load balancer names.
            build_tls_parameters(params),
            settings=None,
            connect_timeout=params["timeout"],
            # PgBouncer can queue a query for minutes (query_wait_timeout).
            timeout=params["timeout"],
        )
        try:
            with client.connect(params["login_db"]) as connection:
                ((address, replica),) = connection.fetch_rows(IDENTITY_QUERY)
                names = [] if replica else params["settings"]
                settings = dict(connection.fetch_rows(SETTINGS_QUERY, names)) if names else {}
        except QueryTimeoutError:
            return {**answer, "error": f"no server responded within {params['timeout']} s"}, {}
        except SqlError as error:
            return {**answer, "error": error.reason}, {}
        return {**answer, "member": self._names.get(address, address), "replica": replica}, settings
