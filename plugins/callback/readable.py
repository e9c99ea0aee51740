# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Brief output, with each error printed once as plain text."""

from __future__ import annotations

DOCUMENTATION = r"""
name: readable
type: stdout
short_description: Print one line per stage, the changes and a summary
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - Prints each play with its duration and its changes, followed by a summary. Warnings, messages, progress and diffs are also shown.
  - A play with the tag V(always) is left out if it is quick and changes nothing.
  - A failed task is printed once, with its error message and, if a command failed, its output.
    Repeated errors are shortened to one line per host.
  - Run with C(-v) for the usual output of Ansible.
options:
  display_skipped_hosts:
    description: Whether to print every play and task, including the skipped ones, instead of the brief output.
    type: bool
    default: false
    env: [{name: ANSIBLE_DISPLAY_SKIPPED_HOSTS}]
    ini: [{section: defaults, key: display_skipped_hosts}]
extends_documentation_fragment:
  - ansible.builtin.default_callback
  - ansible.builtin.result_format_callback
requirements:
  - Set C(stdout_callback = holdfast.persistence.readable) in C(ansible.cfg).
"""

from ..plugin_utils.ansible_adapter.callback import BriefCallback


class CallbackModule(BriefCallback):
    """The callback plugin."""

    CALLBACK_NAME = "holdfast.persistence.readable"
