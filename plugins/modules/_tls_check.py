#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that knocks at TLS servers to see which certificates they show and take."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _tls_check
short_description: Check that servers use the certificates that are on disk
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Connects to each server and fails where one shows another certificate than its file has, or does not take the cluster's own.
  - During a rotation of the authority it also shows that servers trust the new one already, or the old one no more.
  - It changes nothing, and sends nothing after the handshake.
options:
  endpoints:
    description: The servers.
    type: list
    elements: dict
    required: true
    suboptions:
      name:
        description: Name for messages.
        type: str
        required: true
      address:
        description: Address.
        type: str
        required: true
      port:
        description: Port.
        type: int
        required: true
      certificate:
        description: Path on the host of the PEM with the certificate that it is to show.
        type: path
        required: true
      protocol:
        description: How TLS begins.
        type: str
        choices: [tls, postgresql]
        default: tls
      demands:
        description: Whether it refuses certificates that it does not trust.
        type: bool
        default: true
      clients:
        description: Whether it trusts the clients' authority beside the members'.
        type: bool
        default: false
  ca_cert:
    description: Path on the host of the trusted certificates.
    type: path
    required: true
  folder:
    description:
      - Folder on the controller with the authority. During a rotation client certificates are made from it that show what servers trust.
      - None are made where it is empty.
    type: path
    default: ""
  organization:
    description: Organization in the subject of those.
    type: str
    default: ""
  trusted:
    description: PEM of a client certificate that servers must take. Comes from O(folder).
    type: str
    default: ""
  distrusted:
    description: PEM of a client certificate that servers must refuse. Comes from O(folder).
    type: str
    default: ""
  clients_trusted:
    description: As O(trusted), for servers with O(endpoints[].clients).
    type: str
    default: ""
  clients_distrusted:
    description: As O(distrusted), for servers with O(endpoints[].clients).
    type: str
    default: ""
  patience:
    description: Seconds to wait until all is as it should be.
    type: float
    default: 15
  fail:
    description: Whether a problem is a failure.
    type: bool
    default: true
requirements:
  - cryptography >= 42 (on the controller, for O(folder))
attributes:
  check_mode:
    description: It changes nothing.
    support: full
  diff_mode:
    description: There is no difference to show.
    support: none
"""

EXAMPLES = r"""
- name: See that PostgreSQL uses its new certificate
  holdfast.persistence._tls_check:
    ca_cert: /etc/ssl/holdfast/ca.crt
    endpoints:
      - name: PostgreSQL
        address: 192.0.2.11
        port: 5432
        protocol: postgresql
        certificate: /etc/ssl/holdfast/postgresql.pem

- name: See that Patroni's REST API uses its new certificate
  holdfast.persistence._tls_check:
    ca_cert: /etc/ssl/holdfast/ca.crt
    endpoints:
      - name: Patroni
        address: 192.0.2.11
        port: 8008
        certificate: /etc/ssl/holdfast/postgresql.pem
"""

RETURN = r"""
problems:
  description: What is wrong, by name of the server.
  type: dict
  returned: always
  sample: {"PostgreSQL (192.0.2.11:5432)": it still trusts the old authority}
"""

import contextlib
import os
import tempfile
from collections.abc import Iterator

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.tls.tls_probe import ENDPOINT, problems

PROOFS = ("trusted", "distrusted", "clients_trusted", "clients_distrusted")


@contextlib.contextmanager
def as_files(folder: str, pems: dict[str, str]) -> Iterator[dict[str, str]]:
    """Give PEMs as files that only root can read, for as long as it takes."""
    paths: dict[str, str] = {}
    try:
        for kind, pem in pems.items():
            handle, paths[kind] = tempfile.mkstemp(dir=folder)
            with os.fdopen(handle, "w", encoding="utf-8") as stream:
                stream.write(pem)
        yield paths
    finally:
        for path in paths.values():
            os.unlink(path)


def run(module: AnsibleModule) -> dict[str, str]:
    """Look until nothing is wrong or the time is over; return what is wrong, by name."""
    params = module.params
    pems = {kind: params[kind] for kind in PROOFS if params[kind]}
    with as_files(module.tmpdir if pems else "", pems) as paths:
        return problems(params["endpoints"], params["ca_cert"], paths, params["patience"])


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "endpoints": {"type": "list", "elements": "dict", "required": True, "options": ENDPOINT},
            "ca_cert": {"type": "path", "required": True},
            "folder": {"type": "path", "default": ""},
            "organization": {"type": "str", "default": ""},
            **{kind: {"type": "str", "default": "", "no_log": True} for kind in PROOFS},
            "patience": {"type": "float", "default": 15},
            "fail": {"type": "bool", "default": True},
        },
        supports_check_mode=True,
    )
    found = run(module)
    if found and module.params["fail"]:
        module.fail_json(
            msg="certificates: "
            + "; ".join(f"{name}: {text}" for name, text in found.items())
            + ". Read the service's journal, then run again",
            problems=found,
        )
    module.exit_json(changed=False, problems=found)


if __name__ == "__main__":
    main()
