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
author: The holdfast.persistence authors (@holdfast)
description:
  - Generates a CloudNativePG Cluster, a Valkey StatefulSet and their Secrets from the inventory.
options:
  options:
    description: Dictionary of C(kubernetes.yml) playbook options.
    type: dict
    required: true
"""

EXAMPLES = r"""
# Private module.
"""
