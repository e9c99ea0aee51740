#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that points a host's package sources to another Debian release."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _apt_release
short_description: Point package sources to another Debian release
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Replaces the suites of one release by those of another in C(/etc/apt/sources.list) and C(/etc/apt/sources.list.d).
  - Mirrors, components and keys stay. Sources that are disabled stay as they are.
  - It fetches no package lists and upgrades nothing.
options:
  former:
    description: Code name of the release that the sources name now, for example V(bookworm).
    type: str
    required: true
  release:
    description: Code name of the release that they shall name, for example V(trixie).
    type: str
    required: true
attributes:
  check_mode:
    description: Says which files would change.
    support: full
  diff_mode:
    description: Shows the files.
    support: full
seealso:
  - module: holdfast.persistence._apt_backports
"""

EXAMPLES = r"""
- name: Take packages from the next release
  holdfast.persistence._apt_release:
    former: bookworm
    release: trixie

- name: Take packages from the former release again
  holdfast.persistence._apt_release:
    former: trixie
    release: bookworm
"""

RETURN = r"""
foreign:
  description:
    - Suites that carry the code name of O(former) and are not Debian's own, such as those of a vendor, each with the file before it.
    - They are left alone. As long as there is one, nothing is written.
  type: list
  elements: str
  returned: always
  sample: ["/etc/apt/sources.list.d/vendor.list: bookworm-vendor"]
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.apt.host import source_files
from ..module_utils.apt.release import move
from ..module_utils.files.content import replace_file


def run(module: AnsibleModule) -> dict[str, object]:
    """Compare and write; return the result of the module. Raises OSError."""
    diffs, requested, foreign = [], {}, []
    for path in source_files():
        with open(path, encoding="utf-8") as stream:
            found = stream.read()
        moved = move(found, path, module.params["former"], module.params["release"])
        foreign += [f"{path}: {suite}" for suite in moved.foreign]
        if moved.text != found:
            requested[path] = moved.text
            diffs.append({"before": found, "after": moved.text, "before_header": path, "after_header": path})
    if foreign:
        return {"changed": False, "foreign": foreign}
    if not module.check_mode:
        for path, text in requested.items():
            replace_file(path, text, mode=0o644)
    return {"changed": bool(requested), "foreign": [], "diff": diffs}


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "former": {"type": "str", "required": True},
            "release": {"type": "str", "required": True},
        },
        supports_check_mode=True,
    )
    try:
        module.exit_json(**run(module))
    except OSError as error:
        module.fail_json(msg=f"apt_release: {error}")


if __name__ == "__main__":
    main()
