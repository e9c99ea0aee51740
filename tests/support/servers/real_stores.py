# SPDX-License-Identifier: Apache-2.0
"""MinIO, SeaweedFS, Garage and OpenSSH, each with an empty destination for backups.

The first three must be on the PATH (docs/testing.md). The buckets of MinIO and SeaweedFS are locked as docs/immutable_backups.md says.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import secrets
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import botocore.exceptions
import pytest
from minio import MinioAdmin
from minio.credentials import StaticProvider

from support import ROOT, packages
from support.lab import eventually
from support.servers import object_stores, postgresql_releases
from support.servers.ports import free_ports
from support.servers.postgresql import USER

BUCKET, REGION, LOCK_DAYS = "locked", "us-east-1", 37
HOSTS, OWNER = ("GK0123456789abcdef01234567", "fedcba9876543210" * 4), ("the-owner", "the-secret-of-the-owner")


@dataclass(frozen=True)
class RealStore:
    """entry has the keys of a repository or an off-site target, with the credentials of the hosts."""

    entry: dict[str, Any]

    def connect(self, keys: Sequence[str] = HOSTS) -> Any:
        """Return an S3 client."""
        config = botocore.config.Config(s3={"addressing_style": "path"}, request_checksum_calculation="when_required")
        url = f"https://{self.entry['endpoint']}:{self.entry['port']}"
        credentials = {"aws_access_key_id": keys[0], "aws_secret_access_key": keys[1], "region_name": REGION}
        return boto3.client("s3", endpoint_url=url, verify=self.entry["ca_file"], config=config, **credentials)

    def list_versions(self, prefix: str = "") -> list[dict[str, Any]]:
        """Return the stored versions, without delete markers."""
        pages = self.connect().get_paginator("list_object_versions").paginate(Bucket=BUCKET, Prefix=prefix)
        return [version for page in pages for version in page.get("Versions", ())]

    def lock_bucket(self, days: int) -> None:
        """Set the default retention."""
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": days}}}
        self.connect(OWNER).put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)

    def set_minio_policy(self, policy: dict[str, Any]) -> None:
        """Replace the policy of the hosts' key."""
        address = f"{self.entry['endpoint']}:{self.entry['port']}"
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("SSL_CERT_FILE", self.entry["ca_file"])
            admin = MinioAdmin(endpoint=address, credentials=StaticProvider(*OWNER))
        admin.user_add(*HOSTS)
        admin.policy_add("hosts", policy=policy)
        admin.policy_set("hosts", user=HOSTS[0])

    def destroy_everything(self) -> None:
        """Overwrite every object and delete every other one, then try to delete each version, with the hosts' key."""
        client, versions = self.connect(), self.list_versions()
        for number, key in enumerate(sorted({version["Key"] for version in versions if version["IsLatest"]})):
            client.put_object(Bucket=BUCKET, Key=key, Body=b"gone", ChecksumAlgorithm="CRC32")
            if number % 2:
                client.delete_object(Bucket=BUCKET, Key=key)
        for version in versions:
            with contextlib.suppress(client.exceptions.ClientError):
                client.delete_object(Bucket=BUCKET, Key=version["Key"], VersionId=version["VersionId"])


def read_documented_policy() -> dict[str, Any]:
    """Return the policy in docs/immutable_backups.md."""
    (text,) = re.findall(r"```json\n(.*?)```", (ROOT / "docs/immutable_backups.md").read_text(), re.DOTALL)
    return dict(json.loads(text.replace("BUCKET", BUCKET)))


@contextlib.contextmanager
def run_store(kind: str, directory: Path, address: str = "127.0.0.1") -> Iterator[RealStore]:
    """Run `minio`, `weed`, `garage` or `sshd`. Every user must be able to read the directory."""
    if kind != "sshd" and not shutil.which(kind):
        pytest.skip(f"{kind} is not on the PATH")
    with contextlib.ExitStack() as stack:
        log, ports = stack.enter_context((directory / f"{kind}.log").open("w")), free_ports(5)

        def start(port: int, *command: object, **variables: str) -> None:
            words = list(map(str, command))
            process = subprocess.Popen(words, env=os.environ | variables, cwd=directory, stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)
            object_stores.wait_for_store(address, port, directory)

        object_stores.create_certificates(address, directory)
        place = {"type": "s3", "bucket": BUCKET, "endpoint": address, "port": ports[0], "region": REGION}
        login = {"uri_style": "path", "key": HOSTS[0], "key_secret": HOSTS[1], "ca_file": str(directory / "cert.pem")}
        starters = {"minio": _start_minio, "weed": _start_seaweedfs, "garage": _start_garage, "sshd": _start_openssh}
        yield starters[kind](RealStore(place | login), directory, ports, start)


def _start_minio(store: RealStore, directory: Path, ports: list[int], start: Any) -> RealStore:
    for source, name in (("cert.pem", "public.crt"), ("key.pem", "private.key")):
        shutil.copy(directory / source, directory / name)
    command = ["minio", "server", f"--address={store.entry['endpoint']}:{ports[0]}", f"--certs-dir={directory}", "data"]
    start(
        ports[0],
        *command,
        MINIO_ROOT_USER=OWNER[0],
        MINIO_ROOT_PASSWORD=OWNER[1],
        MINIO_UPDATE="off",
        MINIO_BROWSER="off",
    )
    _create_locked_bucket(store)
    store.set_minio_policy(read_documented_policy())
    return store


def _create_locked_bucket(store: RealStore) -> None:
    def create() -> str:
        try:
            store.connect(OWNER).create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        except botocore.exceptions.ClientError as error:
            return str(error)
        return ""

    assert eventually(create, lambda error: not error) == ""
    store.lock_bucket(LOCK_DAYS)


def _start_seaweedfs(store: RealStore, directory: Path, ports: list[int], start: Any) -> RealStore:
    identities = [
        {"name": name, "credentials": [{"accessKey": keys[0], "secretKey": keys[1]}], "actions": actions}
        for name, keys, actions in (("owner", OWNER, ["Admin"]), ("hosts", HOSTS, ["Read", "Write", "List"]))
    ]
    (directory / "s3.json").write_text(json.dumps({"identities": identities}))
    listeners = zip(("s3.port.https", "s3.port", "master.port", "volume.port", "filer.port"), ports, strict=True)
    options = [f"-ip={store.entry['endpoint']}", "-dir=.", "-master.telemetry=false", "-s3.port.iceberg=0"]
    options += ["-master.volumeSizeLimitMB=64", "-volume.max=100", "-s3.config=s3.json"]
    options += ["-s3.cert.file=cert.pem", "-s3.key.file=key.pem", *(f"-{name}={port}" for name, port in listeners)]
    start(ports[0], "weed", "server", "-filer", "-s3", *options)
    _create_locked_bucket(store)
    policy = read_documented_policy()
    policy["Statement"] = [{**one, "Principal": "*"} for one in policy["Statement"] if one["Effect"] == "Deny"]
    store.connect(OWNER).put_bucket_policy(Bucket=BUCKET, Policy=json.dumps(policy))
    return store


def _start_garage(store: RealStore, directory: Path, ports: list[int], start: Any) -> RealStore:
    address = store.entry["endpoint"]
    (directory / "garage.toml").write_text(
        f'metadata_dir = "meta"\ndata_dir = "data"\ndb_engine = "sqlite"\nreplication_factor = 1\n'
        f'rpc_bind_addr = "127.0.0.1:{ports[1]}"\nrpc_secret = "{secrets.token_hex(32)}"\n'
        f'[s3_api]\ns3_region = "{REGION}"\napi_bind_addr = "{address}:{ports[2]}"\n'
    )
    garage = ["garage", "--config=garage.toml"]
    start(ports[2], *garage, "server")
    node = subprocess.check_output([*garage, "node", "id", "--quiet"], cwd=directory, text=True).partition("@")[0]
    for arguments in (
        f"layout assign --zone=here --capacity=1G {node}",
        "layout apply --version=1",
        f"key import --yes {' '.join(HOSTS)}",
        f"bucket create {BUCKET}",
        f"bucket allow --read --write {BUCKET} --key={HOSTS[0]}",
    ):
        subprocess.run([*garage, *arguments.split()], cwd=directory, check=True, capture_output=True)
    # Garage has no TLS.
    (directory / "both.pem").write_text((directory / "cert.pem").read_text() + (directory / "key.pem").read_text())
    (directory / "haproxy.cfg").write_text(
        f"listen s3\n  mode tcp\n  bind {address}:{ports[0]} ssl crt both.pem\n  server garage {address}:{ports[2]}\n"
    )
    start(ports[0], postgresql_releases.unpack("trixie", "haproxy") / "run/haproxy", "-f", "haproxy.cfg")
    return store


def _start_openssh(store: RealStore, directory: Path, ports: list[int], start: Any) -> RealStore:
    packages.require("/usr/sbin/sshd=openssh-server")
    address = store.entry["endpoint"]
    for name, kind in (("user", "ed25519"), ("host_ed25519", "ed25519"), ("host_ecdsa", "ecdsa")):
        subprocess.run(["ssh-keygen", "-q", "-t", kind, "-N", "", "-f", directory / name], check=True)
    (directory / "home").mkdir()
    shutil.chown(directory / "home", USER)
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(exist_ok=True)
    options = [f"ListenAddress={address}:{ports[0]}", f"AuthorizedKeysFile={directory}/user.pub", "StrictModes=no"]
    options += [
        f"HostKey={directory}/host_ed25519",
        f"HostKey={directory}/host_ecdsa",
        "PidFile=none",
        "MaxStartups=100",
    ]
    options += ["Subsystem=sftp internal-sftp", f"ForceCommand=internal-sftp -d {directory}/home"]
    start(ports[0], "/usr/sbin/sshd", "-D", "-e", "-f", "/dev/null", *(f"-o{option}" for option in options))
    known_hosts = subprocess.check_output(
        ["ssh-keyscan", "-p", str(ports[0]), address], text=True, stderr=subprocess.DEVNULL
    )
    login = {"user": USER, "private_key": (directory / "user").read_text().strip(), "known_hosts": known_hosts.strip()}
    return RealStore({"type": "sftp", "endpoint": address, "port": ports[0], **login})
