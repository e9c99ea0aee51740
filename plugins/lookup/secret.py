# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Lookup that makes a secret once and remembers it on the controller."""

from __future__ import annotations

DOCUMENTATION = r"""
name: secret
short_description: A random secret, made once, kept in a private folder on the controller
version_added: 0.1.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Returns the content of the file O(_terms) in O(dir). Where the file is missing it is made first, of mode 0600.
  - It is made only in a run in which the role P(holdfast.persistence.preflight#role) has looked at the hosts, as in C(site.yml), and has
    found no cluster that uses another one; any other run fails.
  - In check mode nothing is made; a secret that a real run would make is a text of the same length.
  - Where the folder is missing it is made too, of mode 0700 and with a C(.gitignore) that covers all of it.
  - Several processes may ask at once, all get the same secret. A killed run leaves either no file or a whole one.
options:
  _terms:
    description: Names of secrets; each is a file name.
    required: true
  dir:
    description: Folder of the secrets.
    type: path
    required: true
  length:
    description: Number of characters of a new secret, out of letters and digits.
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

from ..plugin_utils.model.reveal import permissions, read_or_create


class LookupModule(LookupBase):
    """The lookup plugin."""

    def run(self, terms, variables=None, **kwargs):
        self.set_options(var_options=variables, direct=kwargs)
        directory, length = self.get_option("dir"), self.get_option("length")
        try:
            return [read_or_create(directory, term, length, **permissions(variables or {})) for term in terms]
        except (OSError, ValueError) as error:
            raise AnsibleError(f"secret: {error}") from error
