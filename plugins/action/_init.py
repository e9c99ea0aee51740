# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin `_init`: validates the options of init.yml, and writes the first inventory."""

from __future__ import annotations

import os
from pathlib import Path

from ansible.module_utils.common.yaml import yaml_load
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase

from ..module_utils.errors import AggregateError, OperationError
from ..module_utils.host.files.content import create_file
from ..modules._init import DOCUMENTATION
from ..plugin_utils.ansible_adapter.variables import get_cli_login_options, get_extra_variables, get_untemplated_vars
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.model import first_inventory
from ..plugin_utils.model.inventory import parse_facts
from ..plugin_utils.playbook_spec import names, specification, usage, values
from ..plugin_utils.secrets.resolver import create_passphrase_file

SPEC_FILE = Path(os.path.realpath(__file__)).parents[2] / "playbooks/specs/init.yml"


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = {**super().run(tmp, task_vars), "changed": False}
        _spec, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        spec = specification.parse_spec("init", yaml_load(SPEC_FILE.read_bytes()))
        given = to_builtin(get_extra_variables(self._loader))
        if boolean(given.get(specification.HELP, False)):
            self._display.display(usage.render_help(spec, spec.options))
            return {**result, "failed": True, "msg": "Exiting without changes because help=true is set."}
        try:
            options = parse_options(spec, given)
            hosts = first_inventory.parse_hosts(options["init_hosts"])
            if arguments["step"] == "validate":
                return {**result, "hosts": hosts}
            probes = {name: get_untemplated_vars(task_vars["hostvars"], name)["__init_probe"] for name in hosts}
            facts = {name: parse_facts(to_builtin(probe)) for name, probe in probes.items()}
            plan = first_inventory.plan_inventory(
                hosts, facts, options["init_cluster_name"], options["init_virtual_ip"]
            )
            user, key_file, asks_password = get_cli_login_options()
            login = first_inventory.Login(
                given.get("ansible_user") or user, key_file and os.path.abspath(key_file), asks_password
            )
            return {
                **result,
                **self._write_files(first_inventory.render_files(plan, login), plan.name),
                "msg": first_inventory.summarize(plan),
            }
        except (OperationError, OSError) as error:
            return {**result, "failed": True, "msg": f"Nothing was changed. {str(error).removesuffix('.')}."}

    def _write_files(self, files, cluster):
        """Create the missing files. An existing one must have the same content, as after an interrupted run."""
        missing = {name: text for name, text in files.items() if not os.path.lexists(name)}
        if others := [
            name for name in files if name not in missing and Path(name).read_bytes() != files[name].encode()
        ]:
            raise OperationError(
                f"{os.getcwd()} already contains {' and '.join(others)}",
                "Run init.yml in another directory, or edit the existing inventory",
            )
        passphrase = os.path.expanduser(first_inventory.PASSPHRASE_FILE.format(cluster))
        created = [*missing] if os.path.exists(passphrase) else [passphrase, *missing]
        if not self._task.check_mode:
            create_passphrase_file(passphrase)
        for name, text in {} if self._task.check_mode else missing.items():
            create_file(os.path.abspath(name), text, mode=0o644)
        diff = [{"before": "", "after": text, "after_header": name} for name, text in missing.items()]
        return {
            "changed": bool(created),
            "changes": [f"create {name}" for name in created],
            **({"diff": diff} if self._task.diff else {}),
        }


def parse_options(spec, given):
    """Return the playbook's options from the extra variables. Raises OperationError."""
    if errors := list(names.check_variable_names(given, ["init"], {"init": spec}, {}, ())):
        raise AggregateError(errors)
    if not given.get("init_hosts"):
        raise OperationError(
            "init_hosts is required", "Add the hosts' addresses, as in -e init_hosts=192.0.2.11,192.0.2.12,192.0.2.13"
        )
    return {
        name: values.parse_option(name, given[name], option) if name in given else option["default"]
        for name, option in spec.options.items()
    }
