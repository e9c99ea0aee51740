# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather etcd cluster state from the members."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any

from ..health import sort_by_severity
from .auth import ROOT, AuthState, DesiredUser, parse_permissions
from .client import EtcdClient, EtcdError, build_argument_spec, parse_connection_options, retry_transient_errors
from .cluster import (
    EtcdCluster,
    EtcdMember,
    build_unreachable_finding,
    check_health,
    cluster_to_dict,
    parse_alarms,
    parse_member_status,
    parse_members,
)

ARGUMENTS: dict[str, Any] = {
    **build_argument_spec(),
    "quota_mebibytes": {"type": "int", "default": 2048},
    "declared_members": {"type": "list", "elements": "str", "default": []},
    "wait_timeout": {"type": "float", "default": 0},
}


def check_cluster_health(params: dict[str, Any]) -> dict[str, Any]:
    """Return the findings and, if reachable, the cluster state. params must match ARGUMENTS."""
    try:
        client = EtcdClient(parse_connection_options(params))
        cluster = wait_for_cluster_state(client, bool(params["username"]), params["wait_timeout"])
    except EtcdError as error:
        return {"findings": [build_unreachable_finding(error)]}
    findings = sort_by_severity(check_health(cluster, params["quota_mebibytes"] * 1024**2, params["declared_members"]))
    return {"cluster": cluster_to_dict(cluster), "findings": findings}


def fetch_member_status(client: EtcdClient, member: EtcdMember) -> EtcdMember:
    """Return the member with its status, or with an error if the status request failed."""
    errors = []
    for url in member.client_urls:
        try:
            return replace(
                member, status=parse_member_status(client.send_to_member(url.rstrip("/"), "/v3/maintenance/status"))
            )
        except EtcdError as error:
            errors.append(str(error))
    return replace(member, error="; ".join(errors))


def read_cluster_state(client: EtcdClient, has_user: bool) -> EtcdCluster:
    """Query the members and return the cluster state. Raises EtcdError if no member responds."""
    auth_enabled = client.log_in() if has_user else None
    members = parse_members(client.send_request("/v3/cluster/member/list"))
    with ThreadPoolExecutor(max_workers=max(1, len(members))) as pool:
        reported = tuple(pool.map(lambda member: fetch_member_status(client, member), members))
    alarms = parse_alarms(client.send_request("/v3/maintenance/alarm", {"action": "GET"})) if has_user else ()
    return EtcdCluster(tuple(sorted(reported, key=lambda member: member.label)), alarms, auth_enabled)


def wait_for_cluster_state(client: EtcdClient, has_user: bool, seconds: float) -> EtcdCluster:
    """Like read_cluster_state, but retry transient errors, such as an election, for `seconds`."""
    return retry_transient_errors(lambda: read_cluster_state(client, has_user), seconds)


def read_auth_state(
    client: EtcdClient, users: Sequence[DesiredUser], root_password: str, absent: Sequence[str]
) -> AuthState:
    """Return the actual state of the desired and absent users. Raises EtcdError."""
    enabled = client.log_in()
    names = {ROOT, *(user.name for user in users), *absent}
    found_users = names & set(client.send_request("/v3/auth/user/list").get("users", []))
    found_roles = names & set(client.send_request("/v3/auth/role/list").get("roles", []))
    requested = [DesiredUser(ROOT, root_password), *users]
    known = {user.name for user in requested if enabled and client.is_valid_password(user.name, user.password)}
    return AuthState(
        is_enabled=enabled,
        users={
            name: tuple(client.send_request("/v3/auth/user/get", {"name": name}).get("roles", []))
            for name in found_users
        },
        roles={
            name: parse_permissions(client.send_request("/v3/auth/role/get", {"role": name})) for name in found_roles
        },
        users_with_valid_password=frozenset(known),
    )
