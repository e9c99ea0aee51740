# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Plan the requests that reconcile etcd users and roles. No I/O."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

ROOT = "root"
CHANGE_PASSWORD = "/v3/auth/user/changepw"
# Permission.Type in etcd's api/authpb/auth.proto. The gateway omits the default, READ.
PERMISSIONS = {"read": "READ", "write": "WRITE", "readwrite": "READWRITE"}


@dataclass(frozen=True, order=True)
class Permission:
    """A permission on the key range [key, range_end). kind is READ, WRITE or READWRITE."""

    key: str
    range_end: str
    kind: str


@dataclass(frozen=True)
class DesiredUser:
    """A desired user, with a role of the same name that grants exactly these permissions."""

    name: str
    password: str = field(repr=False)
    permissions: tuple[Permission, ...] = ()


@dataclass(frozen=True)
class AuthState:
    """Actual authentication state. users maps names to roles. Passwords are checked against the desired ones."""

    is_enabled: bool = False
    users: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    roles: Mapping[str, tuple[Permission, ...]] = field(default_factory=dict)
    users_with_valid_password: frozenset[str] = frozenset()


@dataclass(frozen=True)
class AuthRequest:
    """A gateway request and its description, which contains no secrets."""

    description: str
    path: str
    body: Mapping[str, object] = field(repr=False)


def build_prefix_permission(path: str, kind: str) -> Permission:
    """Return the permission on all keys that begin with path (etcd clientv3.GetPrefixRangeEnd).

    Raises ValueError if kind is not in PERMISSIONS or path is empty.
    """
    if kind not in PERMISSIONS:
        raise ValueError(f"Unknown permission {kind!r}. Choose from {', '.join(PERMISSIONS)}.")
    if not path:
        raise ValueError("The permission prefix is empty and would match all keys. Specify a prefix.")
    # The last byte cannot overflow, because UTF-8 never contains 0xFF.
    end = bytearray(path.encode())
    end[-1] += 1
    return Permission(encode_base64(path.encode()), encode_base64(bytes(end)), PERMISSIONS[kind])


def parse_users(options: Iterable[Mapping]) -> list[DesiredUser]:
    """Parse the `users` module option. Raises ValueError for an invalid permission."""
    return [
        DesiredUser(
            element["name"],
            element["password"],
            tuple(
                build_prefix_permission(permission["prefix"], permission.get("kind", "readwrite"))
                for permission in element.get("permissions", ())
            ),
        )
        for element in options
    ]


def encode_base64(raw: bytes) -> str:
    """Base64-encode bytes for the gateway."""
    return base64.b64encode(raw).decode()


def parse_permissions(response: Mapping) -> tuple[Permission, ...]:
    """Parse the permissions in a /v3/auth/role/get response."""
    found = (
        Permission(item.get("key", ""), item.get("range_end", ""), item.get("permType", "READ"))
        for item in response.get("perm", [])
    )
    return tuple(sorted(found))


def plan_auth_changes(
    root_password: str, users: Iterable[DesiredUser], state: AuthState, absent: Iterable[str] = ()
) -> list[AuthRequest]:
    """Return the requests needed to reach the desired state. absent lists the users to remove.

    Enabling authentication comes last. So does changing the root password, which invalidates the current token.
    """
    requested = [DesiredUser(ROOT, root_password), *users]
    steps: list[AuthRequest] = []
    for user in requested:
        steps += _plan_role_changes(user, state)
        steps += _plan_user_changes(user, state)
    for name in absent:
        if name in state.users:
            steps.append(AuthRequest(f"remove user {name}", "/v3/auth/user/delete", {"name": name}))
        if name in state.roles:
            steps.append(AuthRequest(f"remove role {name}", "/v3/auth/role/delete", {"role": name}))
    if state.is_enabled:
        steps.sort(key=lambda step: step.path == CHANGE_PASSWORD and step.body["name"] == ROOT)
    else:
        steps.append(AuthRequest("enable authentication", "/v3/auth/enable", {}))
    return steps


def _plan_role_changes(user: DesiredUser, state: AuthState) -> Iterator[AuthRequest]:
    if user.name not in state.roles:
        yield AuthRequest(f"add role {user.name}", "/v3/auth/role/add", {"name": user.name})
    if user.name == ROOT:
        # root has full access regardless of its role's permissions.
        return
    found = set(state.roles.get(user.name, ()))
    for permission in sorted(found - set(user.permissions)):
        body = {"role": user.name, "key": permission.key, "range_end": permission.range_end}
        yield AuthRequest(
            f"revoke {_format_permission(permission)} from role {user.name}", "/v3/auth/role/revoke", body
        )
    for permission in sorted(set(user.permissions) - found):
        rights = {"permType": permission.kind, "key": permission.key, "range_end": permission.range_end}
        grant = {"name": user.name, "perm": rights}
        yield AuthRequest(f"grant {_format_permission(permission)} to role {user.name}", "/v3/auth/role/grant", grant)


def _plan_user_changes(user: DesiredUser, state: AuthState) -> Iterator[AuthRequest]:
    credentials: dict[str, object] = {"name": user.name, "password": user.password}
    if user.name not in state.users:
        yield AuthRequest(f"add user {user.name}", "/v3/auth/user/add", credentials)
    elif user.name not in state.users_with_valid_password:
        yield AuthRequest(f"change the password of user {user.name}", CHANGE_PASSWORD, credentials)
    roles = state.users.get(user.name, ())
    if user.name not in roles:
        body = {"user": user.name, "role": user.name}
        yield AuthRequest(f"grant role {user.name} to user {user.name}", "/v3/auth/user/grant", body)
    for role in roles:
        if role != user.name:
            body = {"name": user.name, "role": role}
            yield AuthRequest(f"revoke role {role} from user {user.name}", "/v3/auth/user/revoke", body)


def _format_permission(permission: Permission) -> str:
    return f"{permission.kind} on {base64.b64decode(permission.key).decode(errors='replace')}*"
