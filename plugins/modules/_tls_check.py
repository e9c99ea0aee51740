#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Probe TLS servers to verify which certificates they present and accept."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _tls_check
short_description: Check that the certificates presented by servers match those on disk
author: The holdfast.persistence authors (@holdfast)
description:
  - Connects to each server and fails if its certificate differs from the file on disk or if the server rejects a valid client
    certificate.
  - During a CA rotation, also verifies that servers trust the new CA or no longer trust the old one.
  - Makes no changes and sends no data after the handshake.
options:
  endpoints:
    description: Servers to check.
    type: list
    elements: dict
    required: true
    suboptions:
      name:
        description: Server name to use in messages.
        type: str
        required: true
      address:
        description: Server address.
        type: str
        required: true
      port:
        description: Server port.
        type: int
        required: true
      certificate:
        description: Path on the host of the PEM certificate that the server should present.
        type: path
        required: true
      protocol:
        description: Whether to start TLS directly (V(tls)) or negotiate it through the PostgreSQL protocol (V(postgresql)).
        type: str
        choices: [tls, postgresql]
        default: tls
      demands:
        description: Whether the server rejects untrusted client certificates.
        type: bool
        default: true
      clients:
        description: Whether the server trusts the client CA in addition to the internal CA.
        type: bool
        default: false
  ca_cert:
    description: Path of the CA bundle on the host.
    type: path
    required: true
  test_trust:
    description: Whether the action plugin issues the following four certificates during a rotation of the CAs in C(cluster_plan).
    type: bool
    default: false
  trusted:
    description: PEM client certificate that servers must accept.
    type: str
    default: ""
  distrusted:
    description: PEM client certificate that servers must reject.
    type: str
    default: ""
  clients_trusted:
    description: Same as O(trusted), but for servers with O(endpoints[].clients) enabled.
    type: str
    default: ""
  clients_distrusted:
    description: Same as O(distrusted), but for servers with O(endpoints[].clients) enabled.
    type: str
    default: ""
  wait_timeout:
    description: Maximum number of seconds to wait for all checks to pass.
    type: float
    default: 15
  fail:
    description: Whether to fail the task if a problem is found.
    type: bool
    default: true
requirements:
  - cryptography >= 42 (on the controller, for O(test_trust))
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import os
import tempfile
from collections.abc import Iterator

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.host.tls.probe import ENDPOINT_SPEC, probe_servers

PROBE_CERTIFICATES = ("trusted", "distrusted", "clients_trusted", "clients_distrusted")


@contextlib.contextmanager
def write_temporary_pems(directory: str, pems: dict[str, str]) -> Iterator[dict[str, str]]:
    """Write PEM data to temporary files readable only by root, and delete them on exit."""
    paths: dict[str, str] = {}
    try:
        for kind, pem in pems.items():
            handle, paths[kind] = tempfile.mkstemp(dir=directory)
            with os.fdopen(handle, "w", encoding="utf-8") as stream:
                stream.write(pem)
        yield paths
    finally:
        for path in paths.values():
            os.unlink(path)


def run(module: AnsibleModule) -> dict[str, str]:
    """Probe until all servers pass or the timeout expires, and return the remaining problems by server name."""
    params = module.params
    pems = {kind: params[kind] for kind in PROBE_CERTIFICATES if params[kind]}
    with write_temporary_pems(module.tmpdir if pems else "", pems) as paths:
        return probe_servers(params["endpoints"], params["ca_cert"], paths, params["wait_timeout"])


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "endpoints": {"type": "list", "elements": "dict", "required": True, "options": ENDPOINT_SPEC},
            "ca_cert": {"type": "path", "required": True},
            "test_trust": {"type": "bool", "default": False},
            **{kind: {"type": "str", "default": "", "no_log": True} for kind in PROBE_CERTIFICATES},
            "wait_timeout": {"type": "float", "default": 15},
            "fail": {"type": "bool", "default": True},
        },
        supports_check_mode=True,
    )
    found = run(module)
    if found and module.params["fail"]:
        module.fail_json(
            msg="The certificate check failed for "
            + "; ".join(f"{name}: {text}" for name, text in found.items())
            + ". Check the service's journal, then rerun the playbook.",
            problems=found,
        )
    module.exit_json(changed=False, problems=found)


if __name__ == "__main__":
    main()
