# SPDX-License-Identifier: Apache-2.0
"""The manifests of an inventory that was never deployed, on a real API server, and their Valkey containers under Docker."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from support import ROOT, playbook
from support.lab import eventually
from support.servers.ports import free_ports
from support.servers.postgresql_releases import unpack

NAME = "holdfast-test-pods"
BUCKET = {"name": "s3", "type": "s3", "bucket": "backups", "endpoint": "s3.example.net", "region": "eu-central-1"}
INVENTORY = {
    "all": {
        "vars": {
            "cluster_name": "orders",
            "patroni_users": [{"name": "orderuser"}],
            "patroni_databases": [{"name": "orderdb", "owner": "orderuser"}],
            "pgbackrest_repositories": [{**BUCKET, "key": "an-access-key-id", "key_secret": "a-secret-access-key"}],
            "valkey_node_timeout": 2000,
        },
        "hosts": {f"node{number}": {"cluster_address": f"198.18.0.{10 + number}"} for number in (1, 2, 3)},
        "children": {
            group: {"hosts": dict.fromkeys(("node1", "node2", "node3"))} for group in ("etcd", "postgresql", "valkey")
        },
    }
}


def run(*command: object, given: str | None = None, cwd: Path = ROOT) -> str:
    done = subprocess.run(list(map(str, command)), input=given, cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    return done.stdout


@pytest.fixture
def directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="holdfast-kubernetes-") as path:
        yield Path(path)


def generate(directory: Path, **variables: Any) -> dict[tuple[str, str], dict[str, Any]]:
    """Run kubernetes.yml, and return the manifests by kind and name."""
    (directory / "hosts.json").write_text(json.dumps(INVENTORY))
    variables = {"kubernetes_image": "example/holdfast:1", "kubernetes_dir": directory / "manifests", **variables}
    done = playbook.run(
        playbook.build_command([directory / "hosts.json"], "kubernetes", (), variables),
        {**os.environ, **playbook.SETTINGS},
    )
    assert done.returncode == 0, done.failures
    manifests = (
        one for path in (directory / "manifests").glob("*.yml") for one in yaml.safe_load_all(path.read_text())
    )
    return {(one["kind"], one["metadata"]["name"]): one for one in manifests}


@contextlib.contextmanager
def run_api_server(directory: Path) -> Iterator[list[str]]:
    """Yield the kubectl command for a server without controllers or nodes."""
    client, peer, port = free_ports(3)
    (directory / "tokens.csv").write_text("a-token,admin,1,system:masters\n")
    run("openssl", "genrsa", "-out", directory / "accounts.key")
    urls = [f"--{name}-client-urls=http://127.0.0.1:{client}" for name in ("listen", "advertise")]
    etcd = [str(unpack("trixie", "etcd-server") / "run/etcd"), *urls, f"--listen-peer-urls=http://127.0.0.1:{peer}"]
    server = ["kube-apiserver", f"--etcd-servers=http://127.0.0.1:{client}", f"--secure-port={port}", "--cert-dir=."]
    server += ["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"]
    server += [
        "--token-auth-file=tokens.csv",
        "--service-cluster-ip-range=198.19.0.0/24",
        "--service-account-issuer=https://test",
    ]
    server += ["--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key"]
    kubectl = ["kubectl", f"--server=https://127.0.0.1:{port}", "--token=a-token", "--insecure-skip-tls-verify"]
    kubectl += [f"--cache-dir={directory}/cache", "--namespace=orders"]
    with contextlib.ExitStack() as stack:
        log = stack.enter_context((directory / "servers.log").open("w"))
        for command in (etcd, server):
            stack.callback(stack.enter_context(subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)).kill)
        ready = [*kubectl, "get", "--raw=/readyz"]
        assert eventually(lambda: subprocess.run(ready, capture_output=True, check=False).returncode == 0, bool, 120)
        yield kubectl


@pytest.mark.skipif(not shutil.which("kube-apiserver"), reason="kube-apiserver is not on the PATH")
def test_manifests_are_accepted_and_can_be_updated(directory: Path) -> None:
    with run_api_server(directory) as kubectl:
        run(*kubectl, "apply", "--server-side", f"--filename={ROOT}/tests/data/kubernetes")
        run(*kubectl, "wait", "--for=condition=established", "crd", "--all")
        growing = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "growing"}}
        run(
            *kubectl,
            "apply",
            "--filename=-",
            given=json.dumps(growing | {"provisioner": "test", "allowVolumeExpansion": True}),
        )
        apply = [*kubectl, "apply", "--server-side", f"--filename={directory}/manifests"]
        generate(directory, kubernetes_storage_class="growing")
        run(*apply)
        # Only a bound claim can grow, and no controller binds them here.
        for claim in run(*kubectl, "get", "pvc", "--output=name").split():
            run(
                *kubectl,
                "patch",
                claim,
                "--subresource=status",
                "--type=merge",
                '--patch={"status": {"phase": "Bound"}}',
            )

        generate(
            directory,
            kubernetes_storage_class="growing",
            kubernetes_image="example/holdfast:2",
            kubernetes_valkey_storage="20Gi",
        )
        run(*apply)
        assert (
            run(*kubectl, "get", "pvc", "data-orders-valkey-5", "--output=jsonpath={.spec.resources.requests.storage}")
            == "20Gi"
        )
        images = run(*kubectl, "get", "jobs,cronjobs", "--output=jsonpath={..image}").split()
        assert sorted(images) == ["example/holdfast:1", *["example/holdfast:2"] * 3]


class DockerPods:
    """Runs the pod templates of the manifests. The containers get this machine's programs instead of their images."""

    def __init__(self, directory: Path, manifests: dict[tuple[str, str], dict[str, Any]]) -> None:
        self._directory, self._manifests = directory, manifests
        run("tools/start-docker")
        self._image = run("tools/build-image", "trixie").strip()
        self._programs = unpack("trixie", "valkey-server")
        self.count = manifests["StatefulSet", "orders-valkey"]["spec"]["replicas"]

    def start_servers(self, first: int) -> None:
        """Start the StatefulSet's pods with consecutive addresses."""
        template = self._manifests["StatefulSet", "orders-valkey"]["spec"]["template"]["spec"]
        for number in range(self.count):
            pod, address = f"orders-valkey-{number}", f"198.19.1.{first + number}"
            options = ["--detach", f"--name={NAME}-{number}", f"--ip={address}"]
            options += [f"--network-alias={pod}.orders-valkey.orders.svc.cluster.local"]
            self._run_pod(template, options, {"POD_IP": address, "POD_NAME": pod})
        probe = template["containers"][0]["readinessProbe"]["exec"]["command"]
        for number in range(self.count):
            run(
                "docker",
                "exec",
                f"{NAME}-{number}",
                "timeout",
                "60",
                "sh",
                "-c",
                'until "$@"; do sleep 0.2; done',
                "probe",
                *probe,
            )

    def stop_servers(self) -> None:
        """Delete the pods, and keep their volumes."""
        for action in ("stop", "rm"):
            subprocess.run(
                ["docker", action, *(f"{NAME}-{number}" for number in range(self.count))],
                capture_output=True,
                check=False,
            )

    def run_job(self, name: str) -> None:
        """Run a Job or a CronJob to completion."""
        (spec,) = (
            one["spec"] for (kind, found), one in self._manifests.items() if "Job" in kind and f"-{name}" in found
        )
        self._run_pod(spec.get("jobTemplate", {"spec": spec})["spec"]["template"]["spec"], ["--rm"], {})

    def run_client(self, commands: str) -> str:
        """Send commands through the first pod, with redirects to the names that the pods announce."""
        password = self._manifests["Secret", "orders-valkey"]["stringData"]["admin-password"]
        client = [
            "valkey-cli",
            "-c",
            "--tls",
            "--cacert",
            "/etc/valkey-tls/ca.crt",
            "--user",
            "admin",
            "--pass",
            password,
        ]
        return run("docker", "exec", "--interactive", f"{NAME}-0", *client, given=commands)

    def _run_pod(self, template: dict[str, Any], options: list[str], fields: dict[str, str]) -> None:
        (container,), user = template["containers"], template["securityContext"]["runAsUser"]
        volumes = {volume["name"]: volume for volume in template["volumes"]}
        for mount in container["volumeMounts"]:
            volume = volumes.get(
                mount["name"], {"persistentVolumeClaim": {"claimName": f"data-{fields.get('POD_NAME')}"}}
            )
            options += [f"--volume={self._create_volume(volume, user)}:{mount['mountPath']}"]
        variables = {one["name"]: one.get("value") or fields[one["name"]] for one in container["env"]}
        variables |= {
            "PATH": f"{self._programs}/run:{Path(sys.executable).parent}:/usr/bin",
            "ANSIBLE_COLLECTIONS_PATH": f"{ROOT}/.link",
        }
        options += [f"--env={name}={value}" for name, value in (variables | {"LC_ALL": "C.UTF-8"}).items()]
        shared = {"/usr", "/etc/alternatives", ROOT, Path(sys.prefix), Path(sys.prefix).resolve(), self._programs}
        options += [f"--volume={path}:{path}:ro" for path in shared]
        options += [f"--user={user}:{user}", "--read-only", "--cap-drop=ALL", f"--network={NAME}"]
        words = [re.sub(r"\$\((\w+)\)", lambda match: fields[match[1]], word) for word in container.get("args", ())]
        run("docker", "run", *options, self._image, *container["command"], *words)

    def _create_volume(self, volume: dict[str, Any], user: int) -> Path:
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        path = self._directory / claim if claim else Path(tempfile.mkdtemp(dir=self._directory))
        path.mkdir(exist_ok=True)
        secret = self._manifests.get(("Secret", volume.get("secret", {}).get("secretName")), {})
        config = self._manifests.get(("ConfigMap", volume.get("configMap", {}).get("name")), {})
        for name, content in (secret.get("stringData") or config.get("data") or {}).items():
            (path / name).write_text(content)
        os.chown(path, user, user)
        return path


def test_valkey_pods_form_a_cluster_survive_new_addresses_and_are_backed_up(directory: Path) -> None:
    pods = DockerPods(directory, generate(directory, kubernetes_valkey_backup_count=2))
    reads = "".join(f"GET key{number}\n" for number in range(100))
    run("docker", "network", "create", "--internal", "--subnet=198.19.1.0/24", NAME)
    try:
        pods.start_servers(first=10)
        pods.run_job("form")
        assert pods.run_client(reads.replace("GET", "SET").replace("\n", " value\n")).count("OK") == 100
        pods.stop_servers()
        pods.start_servers(first=100)
        pods.run_job("meet")
        assert eventually(lambda: pods.run_client(reads).count("value"), lambda count: count == 100) == 100
        for _day in range(3):
            pods.run_job("save")
    finally:
        pods.stop_servers()
        run("docker", "network", "rm", NAME)
    manifests = list(directory.glob("orders-valkey-backups/valkey/*/manifest.json"))
    assert [json.loads(path.read_text())["keys"] for path in manifests] == [100, 100]
