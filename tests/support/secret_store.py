# SPDX-License-Identifier: Apache-2.0
"""Read a controller's copy of the secret store as an operator would, with Ansible Vault and none of the collection's code."""

from __future__ import annotations

import base64
import functools
import json
import re
import subprocess
import tempfile
from pathlib import Path

from ansible.parsing.vault import VaultLib, VaultSecret

from support import ROOT

FILE = "secrets.vault"


@functools.cache
def read_lab_passphrase() -> str:
    """Return the vault password that ansible.cfg supplies."""
    return subprocess.check_output([ROOT / "tools/lab-passphrase"], text=True)


@functools.cache
def decrypt(content: str, passphrase: str = "") -> dict[str, bytes]:
    """Return the files in a store by name. The passphrase defaults to the lab's."""
    vault = VaultLib([("default", VaultSecret((passphrase or read_lab_passphrase()).encode()))])
    files = json.loads(vault.decrypt(content))["files"]
    return {
        name: base64.b64decode(text) if name.endswith((".der", ".p12")) else text.encode()
        for name, text in files.items()
    }


def export(directory: Path, destination: Path) -> Path:
    """Return a directory with the current files of a secrets directory, which may also be one that release 0.3 has written."""
    if (directory / FILE).exists():
        files = decrypt((directory / FILE).read_text(encoding="utf-8"))
    else:
        files = {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}
    if not files:
        return destination
    for path in [
        path for path in destination.rglob("*") if path.is_file() and str(path.relative_to(destination)) not in files
    ]:
        path.unlink(missing_ok=True)
    for name, content in files.items():
        if not (path := destination / name).exists() or path.read_bytes() != content:
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            # Clients in other threads may be reading the old file, or exporting too.
            with tempfile.NamedTemporaryFile(dir=destination.parent, delete=False) as stream:
                stream.write(content)
            Path(stream.name).replace(path)
    return destination


def list_secret_lines(content: str) -> dict[str, str]:
    """Return each password of a store, and the line of each private key that has part of its secret number, by file name."""
    lines = {}
    for name, data in decrypt(content).items():
        if key := re.search(rb"PRIVATE KEY-----\n(.+)", data):
            lines[name] = key[1].decode()
        elif not name.startswith("tls/") and name != "applications":
            lines[name] = data.decode().split()[0]
    return lines
