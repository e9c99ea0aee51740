#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Add Debian backports or another suite from the host's current mirror."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _apt_backports
short_description: Add Debian backports or another suite from the host's current mirror
author: The holdfast.persistence authors (@holdfast)
description:
  - Looks up the APT repository for O(release) in C(/etc/apt/sources.list) and C(/etc/apt/sources.list.d), then adds an entry for O(suite)
    that uses the same mirror and signing key.
options:
  release:
    description: Release codename, for example V(bookworm).
    type: str
    required: true
  suite:
    description: Codename of the suite to add, for example V(forky).
    type: str
    required: true
  packages:
    description:
      - Packages to pin to the suite. Other packages are installed from it only if they are required and unavailable elsewhere.
      - Required except for backports, which have a low priority. Otherwise, APT would upgrade all packages from the suite.
    type: list
    elements: str
    default: []
"""

EXAMPLES = r"""
# Private module.
"""


from ansible.module_utils.basic import AnsibleModule

from ..module_utils.host.apt import source_files


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "release": {"type": "str", "required": True},
            "suite": {"type": "str", "required": True},
            "packages": {"type": "list", "elements": "str", "default": []},
        },
        supports_check_mode=True,
    )
    release, suite, packages = (module.params[name] for name in ("release", "suite", "packages"))
    if suite != f"{release}-backports" and not packages:
        module.fail_json(
            msg=f"The packages option is required for suite {suite} to prevent a full distribution upgrade."
        )
    try:
        files = source_files.render_source_and_pin_files(release, suite, packages)
        module.exit_json(**source_files.write_changed_files(files, module.check_mode))
    except LookupError as error:
        module.fail_json(msg=f"{error.args[0]}. Add the APT repository manually and rerun the playbook.")
    except OSError as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
