# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin `_resolve_inventory`: builds the cluster model on the controller and returns each host's plan."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text
from ..modules._resolve_inventory import DOCUMENTATION
from ..plugin_utils.ansible_adapter.variables import get_task_variables
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.model import inventory, plan, role_specs, secrets
from ..plugin_utils.outdated import reject_renamed_variables
from ..plugin_utils.secrets import resolver, store

# Ansible imports an action in its main process, so every later task inherits this instead of loading it again.
PRELOADED = (resolver, role_specs.load_defaults(), role_specs.load_role_vars(), role_specs.index_options_by_name())


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        groups, playing = to_builtin(task_vars["groups"]), to_builtin(task_vars["ansible_play_hosts"])
        hosts = [
            inventory.load_host(
                self._loader, {**get_task_variables(self._task, name), **arguments["variables"]}, groups
            )
            for name in dict.fromkeys([*playing, *groups["all"]])
        ]
        plans, name = {}, playing[0]
        try:
            # A playbook that imports the roles directly has not run `_playbook_spec`.
            reject_renamed_variables([host.settings.variables.raw for host in hosts])
            cluster = inventory.build_cluster(hosts)
            applications = read_recorded_application_entries(hosts[0].settings.cluster_secrets_dir)
            for name in playing:
                plans[name] = plan.build_host_plan(cluster, cluster.hosts[name], applications)
                locate_certificates(plans[name]["tls"])
        except OperationError as error:
            raise AnsibleActionFail(f"{name}: {str(error).removesuffix('.')}. Nothing was changed.") from None
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise AnsibleActionFail(
                f"{name}: the inventory has a malformed variable. Run preflight.yml to find it."
            ) from error
        return {**result, "changed": False, "plans": plans}


def read_recorded_application_entries(secrets_dir):
    """Return the users and certificates that applications have added in earlier runs, each as `VARIABLE NAME`."""
    return [line for line in read_text(str(store.locate(secrets_dir) / secrets.APPLICATIONS)).splitlines() if line]


def locate_certificates(section):
    """Point the directories in a plan's `tls` section at the decrypted files. A variable that depends on facts may be missing."""
    for key in ("dir", "keys_dir"):
        if key in section:
            section[key] = store.locate_tls_dir(section.get("provider"), section[key])
