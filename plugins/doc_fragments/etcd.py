# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the etcd modules."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.etcd documentation fragment."""

    DOCUMENTATION = r"""
options:
  endpoints:
    description: Client URLs of the etcd members, for example V(https://192.0.2.11:2379). The first reachable member is used.
    type: list
    elements: str
    required: true
  username:
    description: User to authenticate as. If omitted, the module does not log in.
    type: str
  password:
    description: Password for O(username).
    type: str
  previous_passwords:
    description: Passwords to try if O(password) is rejected, because a new one may not have been applied yet.
    type: list
    elements: str
    default: []
    version_added: 0.4.0
  ca_cert:
    description: Path to the CA bundle used to verify the member certificates.
    type: path
    required: true
  client_cert:
    description:
      - Path to a file containing the client certificate and its private key.
      - If authentication is enabled, etcd's JSON gateway rejects certificates whose subject has a common name.
    type: path
    required: true
  timeout:
    description: Timeout in seconds for each request to a member.
    type: float
    default: 5
"""
