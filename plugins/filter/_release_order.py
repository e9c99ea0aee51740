# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Filter that plans the way of hosts to the next release of Debian."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _release_order
short_description: Order in which hosts go to the next release of Debian
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This filter is private to the collection. It can change or be removed in any release.
  - Orders the hosts so that what serves clients goes last, and names everything that stands in the way.
options:
  _input:
    description:
      - By host a dict with C(groups), C(release), C(begun) (an earlier run was interrupted there), C(has_address) (it holds the virtual
        address), C(free_mib), C(foreign) (package sources of others that name the former release) and C(work) (what runs there for long).
    type: dict
    required: true
  target:
    description: Code name of the release to reach.
    type: str
    required: true
  releases:
    description: Code names of the releases that the collection knows, the oldest first.
    type: list
    elements: str
    required: true
  leader:
    description: The host that leads PostgreSQL, empty where there is none.
    type: str
    default: ""
"""

EXAMPLES = r"""
- name: Show the order
  ansible.builtin.debug:
    msg: "{{ hosts | holdfast.persistence._release_order(target='trixie', releases=['bookworm', 'trixie'], leader='node1') }}"
  vars:
    hosts:
      node1: {groups: [postgresql], release: bookworm, begun: false, has_address: false, free_mib: 9000, foreign: [], work: []}
      node2: {groups: [postgresql], release: bookworm, begun: false, has_address: false, free_mib: 9000, foreign: [], work: []}
"""

RETURN = r"""
_value:
  description:
    - A dict with C(first) and C(last), the names of the hosts that go before another member leads PostgreSQL, and afterwards.
    - C(problems) has a sentence for each thing that stands in the way.
  type: dict
"""

from ..plugin_utils.operations import release_upgrade


def release_order(found, target, releases, leader=""):
    """Plan the way. Parameters: as documented above. Returns a dict with first, last and problems."""
    known = release_upgrade.from_facts(found)
    first, last = release_upgrade.order(known, target, leader)
    return {"first": first, "last": last, "problems": release_upgrade.problems(known, target, list(releases))}


class FilterModule:
    """The filters of this file, by name."""

    def filters(self):
        return {"_release_order": release_order}
