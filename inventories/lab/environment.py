#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An inventory script: the lab's variables that depend on the environment (docs/lab.md), as plain values.

Ansible evaluates a template anew wherever its variable is used, and those of the connection for every task of every host. As lookups in
group_vars these took a third of the controller's time.
"""

from __future__ import annotations

import hashlib
import json
import os

SSH_PORT = 2222


def network_of(name: str) -> str:
    """Return the first three octets of a lab's own network, out of the range for benchmarks (RFC 2544)."""
    digest = hashlib.md5(name.encode(), usedforsecurity=False).hexdigest()
    return f"198.18.{16 + int(digest[:6], 16) % 200}"


def by_docker() -> dict[str, object]:
    """Containers are entered as root, unnamed: for a named user the plugin asks the engine for its version, twice a task."""
    return {
        "ansible_connection": "community.docker.docker",
        "ansible_host": "{{ lab_container }}",
        "ansible_become": False,
    }


def by_ssh() -> dict[str, object]:
    """Hosts are reached as people reach their machines: on a port of their own, as a user whose sudo asks for a password."""
    return {
        "ansible_connection": "ansible.builtin.ssh",
        "ansible_host": "{{ cluster_address }}",
        "ansible_port": SSH_PORT,
        "ansible_user": "Deploy.User",
        "ansible_become": True,
        "ansible_become_password": "{{ lab_sudo_password }}",
        "ansible_ssh_private_key_file": "{{ lab_login_dir }}/key",
        "ansible_ssh_common_args": (
            "-F /dev/null -o UserKnownHostsFile={{ lab_login_dir }}/known_hosts -o StrictHostKeyChecking=accept-new"
        ),
    }


def variables() -> dict[str, object]:
    """Return the variables of all hosts."""
    given = {name: value for name, value in os.environ.items() if value}
    name = given.get("HOLDFAST_LAB", "holdfast")
    connection = given.get("HOLDFAST_LAB_CONNECTION", "docker")
    project = given.get("MOLECULE_PROJECT_DIRECTORY", given.get("PWD", os.getcwd()))
    return {
        "lab_name": name,
        "lab_dir": given.get("HOLDFAST_LAB_DIR", f"{project}/.lab"),
        "lab_suite": given.get("HOLDFAST_SUITE", "trixie"),
        "lab_network": network_of(name),
        "lab_connection": connection,
        "lab_ssh_port": SSH_PORT,
        **(by_ssh() if connection == "ssh" else by_docker()),
    }


if __name__ == "__main__":
    print(json.dumps({"all": {"vars": variables()}, "_meta": {"hostvars": {}}}))
