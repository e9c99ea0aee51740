#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_kubernetes_manifests` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _kubernetes_manifests
short_description: Generate Kubernetes manifests from an inventory
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Generates a CloudNativePG Cluster, a Valkey StatefulSet and their Secrets from the inventory.
  - This action plugin runs on the controller and does not connect to the hosts or to Kubernetes.
  - Fails without writing any files if the configuration is incompatible with CloudNativePG or Kubernetes.
options:
  options:
    description: Dictionary of C(kubernetes.yml) playbook options.
    type: dict
    required: true
attributes:
  check_mode:
    description: Reports which files would be written. Missing secrets are still generated, but certificates are not.
    support: full
  diff_mode:
    description: Shows changed lines, except in Secrets.
    support: full
seealso:
  - module: holdfast.persistence.valkey_meet
"""

EXAMPLES = r"""
- name: Validate playbook variables
  holdfast.persistence._contract:
    playbook: kubernetes
  run_once: true
  register: contract

- name: Write the manifests
  holdfast.persistence._kubernetes_manifests:
    options: "{{ contract.options }}"
  delegate_to: localhost
  run_once: true

- name: Show what would change in the manifests
  holdfast.persistence._kubernetes_manifests:
    options: "{{ contract.options }}"
  delegate_to: localhost
  run_once: true
  check_mode: true
  diff: true
"""

RETURN = r"""
folder:
  description: Directory containing the manifests.
  type: str
  returned: success
  sample: /srv/inventories/orders/.secrets/kubernetes
changed_paths:
  description: Files that were written. In check mode, the files that would be written.
  type: list
  elements: str
  returned: success
  sample: [/srv/inventories/orders/.secrets/kubernetes/secrets.yml]
stale:
  description: Obsolete files from a previous run. They must be deleted manually.
  type: list
  elements: str
  returned: success
  sample: []
issued:
  description: The reason each certificate was issued, keyed by certificate purpose. Also reported in check mode.
  type: dict
  returned: success
  sample: {valkey: is missing}
"""
