#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Switch a host's package sources to another Debian release."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _apt_release
short_description: Switch package sources to another Debian release
author: The holdfast.persistence authors (@holdfast)
description:
  - Replaces the current release codename with the target codename in C(/etc/apt/sources.list) and C(/etc/apt/sources.list.d).
  - Changes nothing if third-party sources still use the current release, and returns them in C(foreign).
options:
  former:
    description: Codename of the current release, for example V(bookworm).
    type: str
    required: true
  release:
    description: Codename of the target release, for example V(trixie).
    type: str
    required: true
"""

EXAMPLES = r"""
# Private module.
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.host.apt.release import rewrite_release_suites
from ..module_utils.host.apt.source_files import list_source_files, write_changed_files
from ..module_utils.host.files.content import read_text
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Write the files that differ and return the module result. Raises OSError."""
    former, release = module.params["former"], module.params["release"]
    sources = {path: rewrite_release_suites(read_text(path), path, former, release) for path in list_source_files()}
    if third_party := [f"{path}: {suite}" for path, source in sources.items() for suite in source.third_party_suites]:
        return {"changed": False, "foreign": third_party}
    return {"foreign": [], **write_changed_files({path: one.text for path, one in sources.items()}, module.check_mode)}


def main() -> None:
    """Run the module."""
    argument_spec = {
        "former": {"type": "str", "required": True},
        "release": {"type": "str", "required": True},
    }
    run_module(run, argument_spec, {OSError: "Cannot update the package sources: {error}."})


if __name__ == "__main__":
    main()
