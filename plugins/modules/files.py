#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that writes all files of a service in one go."""

from __future__ import annotations

DOCUMENTATION = r"""
module: files
short_description: Write several files and folders in one task
version_added: 0.1.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Brings files and folders to the given content, owner and mode. Missing parent folders are made (root, 0755).
  - Each file is written beside its place and moved into it, so that a reader, or a killed run, sees the old file or the
    new one, never a part.
  - One task for all files of a service keeps playbooks fast. Render templates with the lookup
    P(ansible.builtin.template#lookup).
options:
  files:
    description: The files and folders, made in this order.
    type: list
    elements: dict
    required: true
    suboptions:
      path:
        description: Absolute path.
        type: path
        required: true
      content:
        description: Content of the file. A path without content is a folder.
        type: str
      owner:
        description: Name of the owning user.
        type: str
        default: root
      group:
        description: Name of the owning group. The name of the user if not given.
        type: str
      mode:
        description: Permissions in octal. For files V(0644), for folders V(0755) if not given.
        type: str
      sensitive:
        description: Never show the content in a diff.
        type: bool
        default: false
      validate:
        description:
          - Command and its arguments that judges the new file before it gets its name. C(%s) stands for its path.
          - Where it fails nothing of this file is changed. Files before it in the list are in place already.
        type: list
        elements: str
attributes:
  check_mode:
    description: Says what would be written. An owner that does not exist yet counts as a difference.
    support: full
  diff_mode:
    description: Shows the lines that change, except of sensitive files.
    support: full
"""

EXAMPLES = r"""
- name: Write the configuration
  holdfast.persistence.files:
    files:
      - path: /etc/example
        owner: example
        mode: "0750"
      - path: /etc/example/example.conf
        content: "{{ lookup('ansible.builtin.template', 'example.conf.j2') }}"
        owner: example
        mode: "0640"

- name: Write a file that nobody else may read, and show no line of it
  holdfast.persistence.files:
    files:
      - path: /etc/example/password
        content: "{{ vault_example_password }}\n"
        owner: example
        mode: "0600"
        sensitive: true
"""

RETURN = r"""
changed_paths:
  description: What was written; in check mode what would be.
  type: list
  elements: str
  returned: always
  sample: [/etc/example/example.conf]
reasons:
  description: Why, by path.
  type: dict
  returned: always
  sample: {/etc/example/example.conf: [content differs]}
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.holdfast.persistence.plugins.module_utils.files.keep import FILE, keep_files
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal


class FilesModule(AnsibleModule):
    """A module whose journal entry names the files alone.

    AnsibleModule logs a list of dictionaries as Python text, in which it does not recognize the contents it should hide.
    """

    def _log_invocation(self) -> None:
        self.log("Invoked for " + ", ".join(element["path"] for element in self.params["files"]))


def main() -> None:
    """Run the module."""
    module = FilesModule(
        argument_spec={"files": {"type": "list", "elements": "dict", "required": True, "options": FILE}},
        supports_check_mode=True,
    )
    try:
        module.exit_json(**keep_files(module, module.params["files"]))
    except (Refusal, OSError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
