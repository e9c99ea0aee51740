# SPDX-License-Identifier: Apache-2.0
"""Object stores on this machine for tests of what is carried off site: S3 (s3rver) and Azure Blob (Azurite), over HTTPS.

Both come from npm into `.cache/object-stores`, and so does from PyPI an S3 store with object lock (moto); nothing of them is part of the
collection.
"""

from __future__ import annotations

import base64
import contextlib
import datetime
import hashlib
import hmac
import http.client
import ipaddress
import json
import os
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from support import ROOT

DIRECTORY = ROOT / ".cache/object-stores"
LOCKED_STORE = ROOT / "tests/support/servers/locked_store.py"
PACKAGES = ["s3rver@3.7.1", "azurite@3.37.0"]
BUCKET = "backups"
SECOND_BUCKET = "backups-elsewhere"
S3_KEY = "S3RVER"
# The account and the key that every Azurite has.
AZURE_ACCOUNT = "devstoreaccount1"
AZURE_KEY = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="
S3_PORT, AZURE_PORT = 5444, 10000
START_SECONDS = 60
# The extra "server" would install the dependencies of every AWS service.
MOTO = ("moto[s3]==5.2.5", "flask", "flask-cors")
LOCKED_PORT = 5445


@dataclass(frozen=True)
class ObjectStores:
    """Running stores: the address both listen on, their ports, and the certificate that signs theirs."""

    address: str
    s3_port: int
    azure_port: int
    ca: str


@dataclass(frozen=True)
class LockedStore:
    """A running S3 store with object lock: where it is, the certificate that signs its own, and the keys of the hosts and of its owner."""

    address: str
    port: int
    ca_file: Path
    keys: dict[str, list[str]]

    def run_command(self, verb: str, who: str, reported: str = "") -> str:
        """Do to its bucket what `locked_store.py` can, with the key of hosts or owner; return the answer."""
        endpoint = f"https://{self.address}:{self.port}"
        program: list[str | Path] = [DIRECTORY / "venv/bin/python", LOCKED_STORE, verb]
        command = [*program, endpoint, self.ca_file, *self.keys[who]]
        return subprocess.run(command, input=reported, capture_output=True, text=True, check=True).stdout


def find_own_address(towards: str) -> str:
    """Return the address by which a host reaches this machine."""
    reported = subprocess.run(["ip", "-json", "route", "get", towards], capture_output=True, text=True, check=True)
    return str(json.loads(reported.stdout)[0]["prefsrc"])


def install() -> None:
    """Have the packages."""
    if all((DIRECTORY / "node_modules/.bin" / name).exists() for name in ("s3rver", "azurite-blob")):
        return
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    subprocess.run(
        ["npm", "install", "--no-audit", "--no-fund", "--prefix", str(DIRECTORY), *PACKAGES], check=True, timeout=600
    )


def _fix_listing() -> None:
    """Make s3rver 3.7.1 list directories that contain only subdirectories, as S3 does."""
    source = DIRECTORY / "node_modules/s3rver/lib/stores/filesystem.js"
    pruning = "// avoid directories occurring beneath a common prefix\n          return false;"
    if pruning in (text := source.read_text()):
        source.write_text(text.replace(pruning, ""))


@contextlib.contextmanager
def run_stores(
    address: str, directory: Path, s3_port: int = S3_PORT, azure_port: int = AZURE_PORT
) -> Iterator[ObjectStores]:
    """Run both object stores, initially empty, on `address`. Data and certificates are stored in `directory`."""
    install()
    _fix_listing()
    ca = create_certificates(address, directory)
    binaries = DIRECTORY / "node_modules/.bin"
    commands: list[list[str | Path]] = [
        [
            *(
                binaries / "s3rver",
                "-d",
                directory / "s3",
                "-a",
                address,
                "-p",
                str(s3_port),
                "--key",
                directory / "key.pem",
            ),
            *("--cert", directory / "cert.pem", "--no-vhost-buckets"),
            *("--configure-bucket", BUCKET, "--configure-bucket", SECOND_BUCKET),
        ],
        [
            *(
                binaries / "azurite-blob",
                "--blobHost",
                address,
                "--blobPort",
                str(azure_port),
                "--location",
                directory / "az",
            ),
            *("--cert", directory / "cert.pem", "--key", directory / "key.pem", "--silent", "--skipApiVersionCheck"),
        ],
    ]
    (directory / "s3").mkdir()
    with contextlib.ExitStack() as stack:
        for name, command in zip(("s3", "azure"), commands, strict=True):
            log = stack.enter_context((directory / f"{name}.log").open("w"))
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(process.terminate)
        for port in (s3_port, azure_port):
            wait_for_store(address, port, directory)
        _create_container(address, azure_port, directory)
        yield ObjectStores(address, s3_port, azure_port, ca)


@contextlib.contextmanager
def run_locked_store(
    address: str, directory: Path, actions: list[str], port: int = LOCKED_PORT
) -> Iterator[LockedStore]:
    """Give an empty store with object lock in the block. actions: what the key of the hosts may do."""
    python = DIRECTORY / "venv/bin/python"
    if not python.exists():
        subprocess.run(["python3", "-m", "venv", DIRECTORY / "venv"], check=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--no-compile", *MOTO], check=True)
    create_certificates(address, directory)
    certificate = directory / "cert.pem"
    files = (certificate, directory / "key.pem")
    command: list[str | Path] = [python, LOCKED_STORE, "serve", address, str(port), *files, *actions]
    with (directory / "locked.log").open("w") as log:
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
    with process:
        try:
            assert process.stdout is not None
            keys = process.stdout.readline()
            if not keys:
                raise RuntimeError(f"the store ended: {(directory / 'locked.log').read_text()[-2000:]}")
            yield LockedStore(address, port, certificate, json.loads(keys))
        finally:
            process.terminate()


@contextlib.contextmanager
def run_minio(address: str, directory: Path, port: int = LOCKED_PORT) -> Iterator[LockedStore]:
    """Run the `minio` program on the PATH, for amounts of data that the emulators cannot hold. It keeps any bucket in `directory`."""
    create_certificates(address, directory)
    for source, name in (("cert.pem", "public.crt"), ("key.pem", "private.key")):
        (directory / name).write_bytes((directory / source).read_bytes())
    (directory / "data/locked").mkdir(parents=True, exist_ok=True)
    keys = ["owner-of-the-benchmark", "the-key-of-a-benchmark"]
    settings = {
        "MINIO_ROOT_USER": keys[0],
        "MINIO_ROOT_PASSWORD": keys[1],
        "MINIO_UPDATE": "off",
        "MINIO_BROWSER": "off",
    }
    command = ["minio", "server", f"--address={address}:{port}", f"--certs-dir={directory}", f"{directory}/data"]
    with (
        (directory / "minio.log").open("w") as log,
        subprocess.Popen(command, env=os.environ | settings, stdout=log, stderr=log) as process,
    ):
        try:
            wait_for_store(address, port, directory)
            yield LockedStore(address, port, directory / "cert.pem", {"hosts": keys})
        finally:
            process.terminate()


def create_certificates(address: str, directory: Path) -> str:
    """Write key and certificate of a store; return the certificate that signs it, which is the same one."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "object stores of a test")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=30))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address)), x509.DNSName(address)]),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    (directory / "key.pem").write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    text = certificate.public_bytes(serialization.Encoding.PEM).decode()
    (directory / "cert.pem").write_text(text)
    return text


def wait_for_store(address: str, port: int, directory: Path) -> None:
    """Wait until a store accepts connections. `directory` is its log directory."""
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            socket.create_connection((address, port), timeout=1).close()
            return
        except OSError:
            if time.monotonic() >= deadline:
                logs = {path.name: path.read_text()[-2000:] for path in directory.glob("*.log")}
                raise TimeoutError(f"{address}:{port} does not answer: {logs}") from None
            time.sleep(0.2)


def _create_container(address: str, port: int, directory: Path) -> None:
    """Make the container with the account's own signature (Shared Key): rclone and pgBackRest expect it to be there."""
    context = ssl.create_default_context(cafile=str(directory / "cert.pem"))
    date = datetime.datetime.now(datetime.UTC).strftime("%a, %d %b %Y %H:%M:%S GMT")
    resource = f"/{AZURE_ACCOUNT}/{AZURE_ACCOUNT}/{BUCKET}\nrestype:container"
    text = f"PUT\n\n\n\n\n\n\n\n\n\n\n\nx-ms-date:{date}\nx-ms-version:2019-12-12\n{resource}"
    signature = base64.b64encode(hmac.new(base64.b64decode(AZURE_KEY), text.encode(), hashlib.sha256).digest()).decode()
    connection = http.client.HTTPSConnection(address, port, context=context, timeout=20)
    headers = {
        "x-ms-date": date,
        "x-ms-version": "2019-12-12",
        "Authorization": f"SharedKey {AZURE_ACCOUNT}:{signature}",
        "Content-Length": "0",
    }
    connection.request("PUT", f"/{AZURE_ACCOUNT}/{BUCKET}?restype=container", headers=headers)
    answer = connection.getresponse()
    if answer.status not in (201, 409):
        raise RuntimeError(f"Azurite makes no container: {answer.status} {answer.read()[:500]!r}")
