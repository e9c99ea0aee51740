# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The output of `-e help=true`. No I/O."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Mapping
from typing import Any

from .specification import PlaybookSpec
from .values import describe_allowed_values

_WIDTH = 100


def render_help(spec: PlaybookSpec, options: Mapping[str, Mapping[str, Any]]) -> str:
    """Return the help text for a playbook.

    options contains the playbook's own options and those of the playbooks it includes.
    """
    lines = [f"{spec.playbook}.yml: {spec.summary}.", *spec.description, ""]
    lines += ["Variables (set with -e NAME=VALUE):"] if options else ["This playbook has no variables."]
    for name, option in options.items():
        default = f"default {json.dumps(option['default'])}" if "default" in option else "no default"
        lines += [f"  {name}: {describe_allowed_values(option)} ({default})"]
        lines += textwrap.wrap(option["description"], _WIDTH, initial_indent="      ", subsequent_indent="      ")
    if spec.tags:
        lines += ["", f"Tags (select with --tags): {', '.join(sorted(spec.tags))}."]
    lines += ["", "For inventory variables, see ansible-doc --type role --list holdfast.persistence."]
    return "\n".join(lines)
