#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation of the action plugin endpoints, which runs on the controller."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _endpoints
short_description: Write on the controller how applications connect
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Makes a folder for each application of C(cluster_applications), with settings as the drivers of its language take them, and its
    certificate.
  - It is an action plugin. Before anything is written, M(holdfast.persistence.endpoint_check) logs in as the applications from the host
    of the task.
options:
  names:
    description: Names of the applications; all if empty.
    type: list
    elements: str
    default: []
  dest:
    description: Folder on the controller for their folders. C(endpoints) in C(cluster_secrets_dir) if empty.
    type: str
    default: ""
  path:
    description:
      - Folder on the applications' hosts where the files are going to lie; C(NAME) stands for the application's name.
      - The place where they are written if empty.
    type: str
    default: ""
  ca_cert:
    description: PEM file on the host of the task, of the authorities that servers' certificates are checked against.
    type: path
    required: true
  client_cert:
    description: PEM file on the host of the task, with the certificate and private key that are shown to try.
    type: path
    required: true
attributes:
  check_mode:
    description: Tries the settings, and says what would be written.
    support: full
  diff_mode:
    description: The files hold passwords, so only their names are shown.
    support: none
seealso:
  - module: holdfast.persistence.endpoint_check
"""

EXAMPLES = r"""
- name: Write how the applications connect
  holdfast.persistence._endpoints:
    path: /etc/NAME
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  run_once: true

- name: Write how one application connects, into a chosen folder
  holdfast.persistence._endpoints:
    names: [orders]
    dest: /srv/deployments/endpoints
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  run_once: true
"""

RETURN = r"""
changed_paths:
  description: Files that were written or deleted; in check mode those that would be.
  type: list
  elements: str
  returned: success
  sample: [/srv/inventories/orders/.secrets/endpoints/orders/environment]
folders:
  description: Folder of each application, by its name.
  type: dict
  returned: success
  sample: {orders: /srv/inventories/orders/.secrets/endpoints/orders}
"""

from ansible.module_utils.basic import AnsibleModule

ARGUMENTS = {
    "names": {"type": "list", "elements": "str", "default": []},
    "dest": {"type": "str", "default": ""},
    "path": {"type": "str", "default": ""},
    "ca_cert": {"type": "path", "required": True},
    "client_cert": {"type": "path", "required": True},
}


def main() -> None:
    """Refuse to run without the action of the same name."""
    module = AnsibleModule(argument_spec=ARGUMENTS, supports_check_mode=True)
    module.fail_json(msg="endpoints works on the controller; it was run on a host without its action plugin")


if __name__ == "__main__":
    main()
