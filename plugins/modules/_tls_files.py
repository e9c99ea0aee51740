#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_tls_files` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _tls_files
short_description: Issue a host's certificates on the controller and deploy them
author: The holdfast.persistence authors (@holdfast)
description:
  - Issues the certificates in C(cluster_plan.tls) that are missing, about to expire or outdated, and copies them to the host.
    Certificates from an external CA are only validated and copied.
  - Each certificate is stored in the same file as its private key, so an interrupted run cannot leave a mismatched pair.
options:
  certificates:
    description: Entries to use instead of those in the plan, in the same format. No client certificates are then issued.
    type: list
    elements: dict
requirements:
  - cryptography >= 42 (on the controller)
"""

EXAMPLES = r"""
# Private module.
"""
