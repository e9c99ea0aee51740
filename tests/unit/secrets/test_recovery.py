# SPDX-License-Identifier: Apache-2.0
"""Extracting secrets from the configuration files of a host's services."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.scram import compute_verifier
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import plan
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets.recovery import (
    extract_secrets,
    is_same_secret,
)
from support import plans

FILES = {
    "/etc/patroni/config.yml": """
restapi: {authentication: {username: holdfast, password: "h1"}}
etcd3: {username: patroni, password: "e1"}
postgresql:
  authentication:
    superuser: {username: postgres, password: "s1"}
    replication: {username: replicator, password: "r1"}
    rewind: {username: rewinder, password: "w1"}
""",
    "/etc/pgbouncer/userlist.txt": '"pgbouncer" "p""1"\n"pgbouncer_console" "c1"\n',
    "/etc/pgbackrest.conf": """
[global]
log-path=/var/log/pgbackrest

# disk
repo1-type=posix
repo1-cipher-type=aes-256-cbc
repo1-cipher-pass=c1

# open
repo2-type=s3

# bucket
repo3-type=s3
repo3-cipher-pass=c3

[lab]
pg1-path=/srv
""",
    "/etc/holdfast/kept-secrets.json": json.dumps({"etcd_root": "k1", "valkey_admin": "k2"}),
    "/etc/holdfast/backup.json": json.dumps(
        {
            "postgresql": {"password": "d1"},
            "valkey": {"password": "b1"},
            "offsite": [{"name": "far", "crypt_password": "o1"}, {"name": "open", "digest_key": "o2"}, {"name": "old"}],
        }
    ),
    "/etc/holdfast/holdfast-metrics.json": json.dumps({"valkey": {"username": "watcher", "password": "t1"}}),
    "/etc/holdfast/valkey-exporter.json": json.dumps({"rediss://monitor@198.18.0.11:7001": "m1"}),
    "/etc/holdfast/valkey-respread.json": json.dumps({"password": "a1"}),
    "/etc/holdfast/address": "198.18.0.11\n",
    "/etc/valkey/valkey-7001.conf": 'port 0\nprimaryuser replication\nprimaryauth "v1"\n',
    "/etc/valkey/users.acl": f"user admin on #{'0' * 64} ~*\nuser app on #{'a' * 64} ~app:*\nuser given on #{'b' * 64}\n",
}


def test_every_secret_is_found_under_its_name() -> None:
    assert extract_secrets(FILES, ["app"]) == {
        "etcd_patroni": "e1",
        "patroni": "h1",
        "postgresql_superuser": "s1",
        "postgresql_replication": "r1",
        "postgresql_rewind": "w1",
        "pgbouncer": 'p"1',
        "pgbouncer_console": "c1",
        "pgbackrest_disk": "c1",
        "pgbackrest_bucket": "c3",
        "etcd_root": "k1",
        "valkey_admin": "k2",
        "postgresql_dump": "d1",
        "valkey_backup": "b1",
        "offsite_far": "o1",
        "offsite_open": "o2",
        "valkey_watcher": "t1",
        "valkey_monitor": "m1",
        "valkey_respread": "a1",
        "valkey_replication": "v1",
        "valkey_user_app": f"#{'a' * 64}",
    }


def test_every_secret_used_by_a_role_is_recovered() -> None:
    """Add the host location of each new secret here. Preflight rejects a recovered directory if any secret is missing."""
    taken = {
        name
        for path in (Path(__file__).resolve().parents[3] / "roles").rglob("*")
        if path.suffix in {".yml", ".j2"}
        for name in re.findall(r"lookup\('holdfast\.persistence\.secret', '(\w+)'", path.read_text(encoding="utf-8"))
    }
    # The model refers to the others by name, or by a prefix.
    model = "".join(path.read_text() for path in Path(plan.__file__).parent.glob("*.py"))
    taken |= set(
        re.findall(r'(?:generated(?:_secret_ref)?\(\s*f?|user_password_refs\(\s*[\w.]+, "\w+", )"(\w+)', model)
    )
    assert {"etcd_root", "offsite_", "valkey_user_"} <= taken
    found = {*extract_secrets(FILES, ["app"]), "postgresql_user_app"}  # The latter is what PostgreSQL itself answers.
    found |= set(plans.plan(groups={"valkey": plans.HOSTS}, valkey_mode="replication")["secrets"]["kept"])
    assert [
        name
        for name in sorted(taken)
        if not any(each.startswith(name) for each in found if name.endswith("_") or each == name)
    ] == []


def test_service_without_secrets_yields_none() -> None:
    assert (
        extract_secrets({"/etc/holdfast/backup.json": json.dumps({"postgresql": {"password": ""}, "valkey": {}})}) == {}
    )


def test_host_cannot_write_files_outside_the_directory() -> None:
    with pytest.raises(OperationError, match="not a valid file name"):
        extract_secrets({"/etc/holdfast/kept-secrets.json": json.dumps({"../elsewhere": "x"})})


@pytest.mark.parametrize(
    "found",
    [
        "abc",
        "#ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
        compute_verifier("abc", b"salt", 4096),
    ],
)
def test_controller_password_matches_the_form_stored_on_a_host(found: str) -> None:
    assert is_same_secret("abc", found) and is_same_secret(found, found)
    assert not is_same_secret("abd", found)


def test_user_name_from_a_host_cannot_leave_the_secrets_directory() -> None:
    assert extract_secrets({}, verifiers=[("orders", "SCRAM")]) == {"postgresql_user_orders": "SCRAM"}
    with pytest.raises(OperationError, match="not a valid file name"):
        extract_secrets({}, verifiers=[("x/../../.ssh/authorized_keys", "key")])
