# SPDX-License-Identifier: Apache-2.0
"""A host is not taken from a cluster of the same name, or from an owner who does not use the collection, or from release 0.2."""

from __future__ import annotations

import contextlib
import datetime
import re
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest
from ansible.errors import AnsibleActionFail
from ansible.parsing.dataloader import DataLoader
from ansible_collections.holdfast.persistence.plugins.action._verify_cluster_identity import ActionModule
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec.specification import parse_spec
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import certificates
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
HOST = "127.0.0.3"
PRODUCTION = ["127.0.0.1", "127.0.0.2", "127.0.0.4"]
STAGING = ["127.0.1.1", "127.0.1.2", "127.0.1.4"]


def identify(root: Path, playbook: str, others: list[str], **variables: Any) -> dict[str, Any]:
    """Run the action for HOST with a real shell. root replaces /etc and /usr/local, and comes first in PATH."""

    def execute(script: str) -> dict[str, Any]:
        command = ["sh", "-c", f"PATH={root}:$PATH; " + re.sub("/etc/|/usr/local/", f"{root}/", script)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return {"rc": done.returncode, "stdout": done.stdout, "stderr": done.stderr}

    validation = parse_spec(playbook, read_yaml(ROOT / f"playbooks/specs/{playbook}.yml")).validation
    checks = list(validation.identity_checks)
    task = mock.Mock(args={"checks": checks}, async_val=0, check_mode=False)
    action = ActionModule(task, mock.Mock(), mock.Mock(), DataLoader(), mock.Mock())
    task_vars = {
        "inventory_hostname": HOST,
        "cluster_name": "orders",
        "cluster_tls_dir": str(root),
        "group_names": ["etcd"],
        "groups": {"all": [HOST, *others]},
        "hostvars": SimpleNamespace(raw_get=lambda name: {"cluster_address": name}),
        "__options": {"destroy_secrets": False},
        **variables,
    }
    with mock.patch.object(action, "_low_level_execute_command", execute):
        return dict(action.run(task_vars=task_vars))


@pytest.fixture
def peer(tmp_path: Path) -> Iterator[socket.socket]:
    """Make HOST a member of production, and return the listener of the only peer that is running."""
    with socket.create_server((PRODUCTION[0], 0)) as listener:
        (tmp_path / "holdfast").mkdir()
        (tmp_path / "holdfast/cluster-name").write_text("orders\n")
        port = listener.getsockname()[1]
        (tmp_path / "holdfast/peers").write_text("".join(f"{address} {port}\n" for address in PRODUCTION))
        yield listener


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize("playbook", ["destroy", "site", "recover_secrets"])
@pytest.mark.parametrize("others", [STAGING, [*STAGING[:2], PRODUCTION[2]], []], ids=["one", "two", "alone"])
def test_leftover_production_host_is_rejected(tmp_path: Path, playbook: str, others: list[str]) -> None:
    with pytest.raises(AnsibleActionFail, match=r"same name that is running on 127\.0\.0\.1, which"):
        identify(tmp_path, playbook, others)


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(
    ("playbook", "others"),
    [("destroy", PRODUCTION), ("site", PRODUCTION + STAGING), ("site", PRODUCTION[1:]), ("renumber", STAGING)],
)
def test_own_inventory_may_change(tmp_path: Path, playbook: str, others: list[str]) -> None:
    assert identify(tmp_path, playbook, others)["cluster"] == "orders"


def test_survivor_of_a_lost_cluster_is_accepted(tmp_path: Path, peer: socket.socket) -> None:
    peer.close()
    assert identify(tmp_path, "disaster_recovery", STAGING)["cluster"] == "orders"


@pytest.mark.parametrize("playbook", ["destroy", "remove_node"])
def test_services_of_an_unconfigured_host_are_not_deleted(tmp_path: Path, playbook: str) -> None:
    systemctl = tmp_path / "systemctl"
    systemctl.write_text(
        '#!/bin/sh\ncase "$*" in *etcd.service*) echo "etcd.service loaded active running etcd";; esac\n'
    )
    systemctl.chmod(0o755)
    with pytest.raises(AnsibleActionFail, match=r"runs etcd\.service, but"):
        identify(tmp_path, playbook, [])
    assert identify(tmp_path, "adopt", [])["cluster"] == ""
    systemctl.write_text("#!/bin/sh\n")
    assert identify(tmp_path, playbook, [])["cluster"] == ""


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize("playbook", ["remove_node", "rotate_certificates", "rotate_passwords"])
def test_new_vip_is_not_deployed_without_a_preflight(tmp_path: Path, playbook: str) -> None:
    def run(name: str, vip: str, **variables: Any) -> Any:
        return identify(tmp_path, name, PRODUCTION, **{"group_names": ["balancer"], "cluster_vip": vip, **variables})

    with pytest.raises(AnsibleActionFail, match=r"is configured with no virtual IP.*Run site\.yml"):
        run(playbook, "192.0.2.10")
    assert run(playbook, "192.0.2.10", group_names=["etcd"])["cluster"] == "orders"
    assert run(playbook, "192.0.2.10", remove_node_host=HOST)["cluster"] == "orders"
    assert run(playbook, "")["cluster"] == "orders"

    (tmp_path / "keepalived").mkdir()
    template = (ROOT / "roles/haproxy/templates/keepalived.conf.j2").read_text(encoding="utf-8")
    config = template.replace("{{ cluster_plan.vip }}/{{ cluster_plan.vip_prefix }}", "192.0.2.100/24")
    (tmp_path / "keepalived/keepalived.conf").write_text(config)
    with pytest.raises(AnsibleActionFail, match=r"is 192\.0\.2\.10, but .* with 192\.0\.2\.100"):
        run(playbook, "192.0.2.10")
    assert run(playbook, "192.0.2.100")["cluster"] == "orders"
    assert run("site", "192.0.2.10")["cluster"] == "orders"


RUN_0_3 = r"Nothing was changed\. .* Run release 0\.3 \(commit 1dde22a7\) first"
HBA_RULE = "hostssl replication replicator 127.0.0.1/32 scram-sha-256 clientcert="
RELEASE_0_3 = {
    "holdfast/cluster-name": "orders\n",
    "holdfast/tuning.json": "{}",
    "patroni/config.yml": f"/usr/local/lib/holdfast/copy-site\n{HBA_RULE}verify-full",
    "etcd.pem": "",
    "ca.crt": "members",
    "both-ca.crt": "members clients",
}


def write(root: Path, files: dict[str, str | None]) -> None:
    for name, content in files.items():
        if content is not None:
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(content)


@pytest.mark.parametrize("playbook", ["site", "switchover", "destroy"])
@pytest.mark.parametrize(
    "differences",
    [
        pytest.param({"holdfast/cluster-name": None}, id="0.2"),
        pytest.param({"holdfast/tuning.json": None}, id="interrupted upgrade from 0.2"),
        pytest.param({"patroni/config.yml": f"{HBA_RULE}verify-ca"}, id="authentication of 0.1"),
        pytest.param({"lib/holdfast/ansible_collections/code.py": ""}, id="helpers of 0.1"),
    ],
)
def test_host_of_an_older_release_is_rejected(
    tmp_path: Path, playbook: str, differences: dict[str, str | None]
) -> None:
    write(tmp_path, {**RELEASE_0_3, **differences})
    with pytest.raises(AnsibleActionFail, match=f"{RUN_0_3}: run site.yml"):
        identify(tmp_path, playbook, [])


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(RELEASE_0_3, id="0.3"),
        pytest.param({"holdfast/applications": ""}, id="interrupted installation"),
        pytest.param({"holdfast/x": "", "ca.crt": "members", "standalone.pem": ""}, id="adopted server"),
        pytest.param({"holdfast/x": "", "patroni/config.yml": "scope: other"}, id="other tools"),
        pytest.param({**RELEASE_0_3, "holdfast/peers": "", "holdfast/tuning.json": None}, id="drift"),
    ],
)
def test_other_hosts_are_not_taken_for_an_older_release(tmp_path: Path, files: dict[str, str | None]) -> None:
    write(tmp_path, files)
    assert not identify(tmp_path, "site", []).get("failed")


@pytest.mark.parametrize(
    ("provider", "members", "clients", "rejected"),
    [
        pytest.param("internal", [0], [], True, id="single CA"),
        pytest.param("internal", [], [], True, id="single CA, and the secrets are lost"),
        pytest.param("internal", [0, 1], [0], True, id="unfinished migration"),
        pytest.param("internal", [1], [0], False, id="host missed the last step"),
        pytest.param("own", [0], [], False, id="external CA"),
    ],
)
def test_only_an_external_ca_may_be_the_single_one(
    tmp_path: Path, provider: str, members: list[int], clients: list[int], rejected: bool
) -> None:
    now = datetime.datetime.now(datetime.UTC)
    cas = [
        certificates.create_ca_certificate("orders", certificates.generate_private_key(), now, 1)
        for _number in range(2)
    ]
    write(tmp_path, {**RELEASE_0_3, "both-ca.crt": "members"})
    for name, numbers in (("tls/ca.crt", members), ("tls/clients-ca.crt", clients)):
        write(
            tmp_path, {name: certificates.encode_certificates_pem([cas[number] for number in numbers]).decode() or None}
        )
    with pytest.raises(AnsibleActionFail, match=f"{RUN_0_3}: run rotate_") if rejected else contextlib.nullcontext():
        assert not identify(tmp_path, "site", [], tls_provider=provider, tls_dir=f"{tmp_path}/tls").get("failed")
