#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_tls_rotation` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _tls_rotation
short_description: Perform one certificate rotation step on the controller
author: The holdfast.persistence authors (@holdfast)
description:
  - Updates the CA directory that C(cluster_plan) names. M(holdfast.persistence._tls_files) then issues and deploys the certificates.
  - To resume an interrupted step, rerun it. No other step can start until the current one has been verified.
options:
  step:
    description: Step to perform. C(plugin_utils/tls/rotation_steps.py) describes the steps.
    type: str
    choices: [leaves, begin, switch, finish]
    required: true
  verified:
    description: If V(true), the module records the step as verified on all hosts but does not run it.
    type: bool
    default: false
requirements:
  - cryptography >= 42 (on the controller)
"""

EXAMPLES = r"""
# Private module.
"""
