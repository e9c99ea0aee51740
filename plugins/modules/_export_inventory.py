#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation for the `_export_inventory` action plugin."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _export_inventory
short_description: Generate an inventory from a running cluster
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Generates hosts, groups and variables from the M(holdfast.persistence._cluster_facts) and M(holdfast.persistence._host_probe) results
    of every host in the play. Variables that match the role defaults are omitted.
  - Unsupported settings, pending decisions and required secrets are documented in comments next to the variables and in a README.md.
  - This action plugin runs on the controller. It does not connect to any host or write any secrets.
  - Fails if the output directory already exists with different contents, unless O(overwrite) is true. Only the inventory files are ever
    overwritten.
options:
  folder:
    description: Output directory for the inventory.
    type: path
    required: true
  overwrite:
    description: Whether to replace existing inventory files.
    type: bool
    default: false
  facts:
    description: Name of the variable containing each host's registered M(holdfast.persistence._cluster_facts) result.
    type: str
    default: __export_facts
  probe:
    description: Name of the variable containing each host's registered M(holdfast.persistence._host_probe) result.
    type: str
    default: __export_probe
attributes:
  check_mode:
    description: Reports which files would be written.
    support: full
  diff_mode:
    description: Shows the changed lines.
    support: full
seealso:
  - module: holdfast.persistence._cluster_facts
"""

EXAMPLES = r"""
- name: Write the inventory
  holdfast.persistence._export_inventory:
    folder: /srv/inventories/orders
  delegate_to: localhost
  run_once: true

- name: Regenerate the inventory and show the differences
  holdfast.persistence._export_inventory:
    folder: /srv/inventories/orders
    overwrite: true
  delegate_to: localhost
  run_once: true
  diff: true
"""

RETURN = r"""
folder:
  description: Path to the inventory directory.
  type: str
  returned: success
  sample: /srv/inventories/orders
changed_paths:
  description: Files that were written. In check mode, the files that would be written.
  type: list
  elements: str
  returned: success
  sample: [/srv/inventories/orders/hosts.yml]
notes:
  description: Items that need review, each with the keys V(area), V(kind), V(about) and V(text). The kind is V(secret), V(decide) or
    V(lost).
  type: list
  elements: dict
  returned: success
  sample:
    - area: postgresql
      kind: decide
      about: patroni_dynamic_config
      text: The closest timing profile is standard, with custom values for primary_start_timeout.
stale:
  description: Obsolete files from a previous export. They must be deleted manually.
  type: list
  elements: str
  returned: success
  sample: [/srv/inventories/orders/group_vars/all/valkey.yml]
"""
