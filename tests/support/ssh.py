# SPDX-License-Identifier: Apache-2.0
"""Reach a running lab over SSH. Ansible reports a stopped container as UNREACHABLE only over such a connection."""

from __future__ import annotations

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from uuid import uuid4

from support import APT_INSTALL
from support.lab import Lab

SETUP = f"""
{APT_INSTALL} openssh-server &&
mkdir -p ~/.ssh && echo %s > ~/.ssh/authorized_keys && systemctl enable --now ssh"""


def cut_connections(lab: Lab) -> None:
    """End every SSH session without letting it clean up."""
    for host in lab.all_hosts.values():
        host.run("pkill --signal KILL --exact sshd-session")


def enable_ssh(lab: Lab) -> Lab:
    """Install an SSH server on every host, and return a view of the lab whose playbooks use it."""
    unique = uuid4().hex[:8]
    key, inventory = lab.directory / f"ssh-{unique}", lab.directory / "ssh.json"
    lab.directory.mkdir(exist_ok=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    public = key.with_suffix(".pub").read_text()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host.check_output(SETUP, public), lab.all_hosts.values()))
    variables = {
        "ansible_connection": "ssh",
        "ansible_host": "{{ cluster_address }}",
        "ansible_user": "root",
        "ansible_ssh_private_key_file": str(key),
        "ansible_ssh_common_args": "-F /dev/null -o UserKnownHostsFile=/dev/null -o StrictHostKeyChecking=no -o LogLevel=ERROR",
        # A shared connection of an earlier test would lead to a container that no longer exists.
        "ansible_control_path": f"%(directory)s/{unique}-%%h",
    }
    inventory.write_text(json.dumps({"all": {"vars": variables}}))
    return replace(lab, inventories=(*lab.inventories, inventory))
