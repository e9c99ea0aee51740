# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Lookup that returns a secret, and generates it on first use."""

from __future__ import annotations

DOCUMENTATION = r"""
name: secret
short_description: Retrieve or generate a random secret
version_added: 0.1.0
author: The holdfast.persistence authors (@holdfast)
description:
  - If O(dir) is a cluster's C(cluster_secrets_dir), returns the secrets from its encrypted store, which a vault password must open.
    Outside that cluster's playbooks, the copy on the controller is read, and no secret can be added.
  - For any other directory, returns the contents of each file that is named in O(_terms). A missing file is created with mode 0600.
  - The lookup can generate a secret only after the P(holdfast.persistence.preflight#role) role has run. C(site.yml) includes this role.
    The lookup fails if the cluster already uses a different value for the secret.
  - In check mode, no files are created and a placeholder of the same length is returned for a missing secret.
  - If the directory does not exist, the lookup creates it with mode 0700 and adds a C(.gitignore) file that excludes its contents.
  - Concurrent lookups return the same secret. An interrupted run never leaves a partial file.
options:
  _terms:
    description: Secret names, which are also used as file names.
    required: true
  dir:
    description: Directory in which the secrets are stored.
    type: path
    required: true
  length:
    description: Length of a generated secret. Only letters and digits are used.
    type: int
    default: 32
"""

EXAMPLES = r"""
- name: Use a secret
  ansible.builtin.debug:
    msg: "{{ lookup('holdfast.persistence.secret', 'etcd_root', dir=inventory_dir ~ '/.secrets') | length }}"
"""

RETURN = r"""
_raw:
  description: The secrets.
  type: list
  elements: str
"""

from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase

from ..module_utils.errors import OperationError
from ..plugin_utils.secrets.resolver import get_secret_creation_options, read_or_create_secret


class LookupModule(LookupBase):
    """The lookup plugin."""

    def run(self, terms, variables=None, **kwargs):
        self.set_options(var_options=variables, direct=kwargs)
        directory, length = self.get_option("dir"), self.get_option("length")
        try:
            return [
                read_or_create_secret(directory, term, length, **get_secret_creation_options(variables or {}))
                for term in terms
            ]
        except (OperationError, OSError, ValueError) as error:
            raise AnsibleError(f"secret: {error}") from error
