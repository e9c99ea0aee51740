#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_endpoints` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _endpoints
short_description: Generate application connection settings on the controller
author: The holdfast.persistence authors (@holdfast)
description:
  - Creates a directory for each application in C(cluster_applications). Each contains driver settings and a client certificate.
  - Before writing any files, this action plugin runs M(holdfast.persistence.endpoint_check) on the target host to verify that each
    application can log in.
options:
  names:
    description: Application names. An empty list selects all applications.
    type: list
    elements: str
    default: []
  dest:
    description: Output directory on the controller. Defaults to C(endpoints) in C(cluster_secrets_dir).
    type: str
    default: ""
  path:
    description:
      - Directory in which the files will be deployed on the application hosts. C(NAME) is replaced with the application name.
      - Defaults to the application's output directory on the controller.
    type: str
    default: ""
  ca_cert:
    description: PEM file on the target host containing the CA certificates used to verify the servers.
    type: path
    required: true
  client_cert:
    description: PEM file on the target host containing the client certificate and private key for the login test.
    type: path
    required: true
"""

EXAMPLES = r"""
# Private module.
"""
