# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Lookup that returns the dashboards as files."""

from __future__ import annotations

DOCUMENTATION = r"""
name: dashboards
short_description: The dashboards, as files for Grafana or for Prometheus itself
version_added: 0.2.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Returns files, each with C(path) and C(content).
  - C(grafana) is a JSON file for each dashboard, to import or to provision.
  - C(console) is a page for each, with a script and a style sheet, for the folder whose C(consoles) and C(user) are Prometheus'
    C(--web.console.templates) and C(--web.user-assets).
options:
  _terms:
    description: C(grafana) or C(console).
    required: true
  prefix:
    description: Text to put in front of each path, such as a directory and a slash.
    type: str
    default: ""
    version_added: 0.3.0
"""

EXAMPLES = r"""
- name: Write the dashboards into a folder that Grafana provisions
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "/var/lib/grafana/dashboards/{{ item.path }}"
    mode: "0644"
  loop: "{{ query('holdfast.persistence.dashboards', 'grafana') }}"
  loop_control:
    label: "{{ item.path }}"
"""

RETURN = r"""
_raw:
  description: The files.
  type: list
  elements: dict
"""

from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.dashboards import console, grafana
from ..plugin_utils.dashboards.content import DASHBOARDS

KINDS = {
    "grafana": lambda: {f"{dashboard.name}.json": grafana.render(dashboard) for dashboard in DASHBOARDS},
    "console": console.files,
}


class LookupModule(LookupBase):
    """Returns a file for each path."""

    def run(self, terms, variables=None, **kwargs):
        """Return the files of each kind that is asked for."""
        unknown = [term for term in terms if term not in KINDS]
        if unknown:
            raise AnsibleError(f"dashboards: {unknown[0]!r} is not known; allowed are {' and '.join(KINDS)}")
        prefix = kwargs.get("prefix", "")
        return [
            {"path": prefix + path, "content": content} for term in terms for path, content in KINDS[term]().items()
        ]
