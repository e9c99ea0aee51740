# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin of the module package_probe: finds out which packages the host needs, before any role has run there."""

from __future__ import annotations

from ..module_utils.refusal import Refusal
from ..plugin_utils.model import machine, variables
from ..plugin_utils.remote import RemoteAction


class ActionModule(RemoteAction):
    """Takes the packages from the cluster model, and runs the module if any are missing."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        options = dict(self._task.args)
        if "packages" not in options:
            options.update(wanted_packages(task_vars["inventory_hostname"], variables.of_host(self._loader, task_vars)))
        if "packages" not in options:
            return {**result, "changed": False}
        module = "holdfast.persistence._package_probe"
        return {**result, **self._execute_module(module_name=module, module_args=options, task_vars=task_vars)}


def wanted_packages(name, own):
    """Return the module's options for a host, or none if it has every package or the preflight is about to reject it."""
    if "cluster_platform" not in own:
        return {}
    try:
        host = variables.host(name, own)
        packages, source = machine.packages(host), machine.valkey_source(host)
    except (Refusal, AttributeError, TypeError, ValueError):
        return {}
    if set(packages) <= set(own.facts.packages):
        return {}
    return {
        "packages": packages,
        "release": own.facts.release,
        "suite": source.get("suite", ""),
        "suite_packages": source.get("packages", []),
    }
