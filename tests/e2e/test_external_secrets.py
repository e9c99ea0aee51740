# SPDX-License-Identifier: Apache-2.0
"""Passwords that the inventory looks up in HashiCorp Vault. Requires the `vault` program."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
import valkey
from support import playbook
from support.downloads import download
from support.lab import Lab, eventually

pytestmark = pytest.mark.skipif(not shutil.which("vault"), reason="vault is not on the PATH")
ADDRESS = "127.0.0.1:28200"
NAMES = ("postgresql", "valkey", "valkey_admin", "etcd_root", "replication")


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[dict[str, str]]:
    """The environment of a client of a running Vault server."""
    download(
        [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", f"--target={tmp_path}/lib", "hvac==2.4.0"]
    )
    token = secrets.token_hex()
    variables = {"VAULT_ADDR": f"http://{ADDRESS}", "VAULT_TOKEN": token, "PYTHONPATH": f"{tmp_path}/lib"}
    command = [
        "vault",
        "server",
        "-dev",
        "-dev-no-store-token",
        f"-dev-listen-address={ADDRESS}",
        f"-dev-root-token-id={token}",
    ]
    with (tmp_path / "vault.log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as server:
        try:
            assert eventually((tmp_path / "vault.log").read_text, lambda text: "Root Token" in text)
            yield variables
        finally:
            server.terminate()


def write_passwords(environment: dict[str, str]) -> dict[str, str]:
    passwords = {name: secrets.token_hex(16) for name in NAMES}
    command = ["vault", "kv", "put", "secret/lab", "-"]
    subprocess.run(command, input=json.dumps(passwords), text=True, env=os.environ | environment, check=True)
    return passwords


def ping_valkey(lab: Lab, user: str, password: str) -> None:
    with valkey.Valkey(host=lab.addresses["node1"], port=7001, **lab.valkey_options(user, password)) as client:
        assert client.ping()


def test_passwords_from_hashicorp_vault_are_rotated_and_never_logged(lab: Lab, environment: dict[str, str]) -> None:
    lookup = {name: f"{{{{ lookup('community.hashi_vault.vault_kv2_get', 'lab').secret.{name} }}}}" for name in NAMES}
    variables: dict[str, Any] = {
        "patroni_users": [{"name": "orderuser", "password": lookup["postgresql"]}],
        "valkey_users": [{"name": "orderapp", "password": lookup["valkey"]}],
        **{f"cluster_{name}_password": lookup[name] for name in ("valkey_admin", "etcd_root")},
        "cluster_postgresql_replication_password": lookup["replication"],
    }
    runs: list[playbook.PlaybookRun] = []

    def play(name: str, **options: Any) -> None:
        runs.append(lab.play(name, "-vvvv", "--diff", environment=environment, **variables, **options))

    old = write_passwords(environment)
    play("site")
    with lab.connect(password=old["postgresql"]) as session:
        new = write_passwords(environment)
        play("site")
        assert session.execute("SELECT 1").fetchone() == (1,)
    lab.connect(password=new["postgresql"]).close()
    with pytest.raises(psycopg.OperationalError, match="authentication failed"):
        lab.connect(password=old["postgresql"])
    for passwords in (old, new):
        ping_valkey(lab, "orderapp", passwords["valkey"])

    play("rotate_passwords", rotate_passwords_finish=True)
    # The password that the first installation generated is still in the store.
    runs.append(lab.play("rotate_passwords", "--tags=valkey", environment=environment, **variables))
    with pytest.raises(valkey.AuthenticationError):
        ping_valkey(lab, "orderapp", lab.secret("valkey_user_orderapp"))
    for user, name in (("orderapp", "valkey"), ("admin", "valkey_admin")):
        ping_valkey(lab, user, new[name])
        with pytest.raises(valkey.AuthenticationError):
            ping_valkey(lab, user, old[name])
    lab.wait_for_replicas()
    play("check")

    logs = [text for run in runs for text in (run.stdout, run.stderr)]
    logs += [
        host.check_output("journalctl --output=json --all; grep -rIh '' /var/log") for host in lab.all_hosts.values()
    ]
    assert [name for one in (old, new) for name, value in one.items() if any(value in text for text in logs)] == []
