# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that generates an inventory from a running cluster."""

from __future__ import annotations

import grp
import os
import pwd

import yaml
from ansible import template
from ansible.errors import AnsibleActionFail, AnsibleError

from ..module_utils.inventory.model import Host
from ..module_utils.refusal import Refusal
from ..modules._export_inventory import DOCUMENTATION
from ..plugin_utils.arguments import documented
from ..plugin_utils.export import document
from ..plugin_utils.export.plan import plan
from ..plugin_utils.model import definitions
from ..plugin_utils.remote import RemoteAction
from ..plugin_utils.templates import plain

# Ansible connection variables, excluding passwords.
CONNECTION = (
    "ansible_become",
    "ansible_become_method",
    "ansible_become_user",
    "ansible_connection",
    "ansible_host",
    "ansible_port",
    "ansible_python_interpreter",
    "ansible_remote_tmp",
    "ansible_ssh_common_args",
    "ansible_ssh_private_key_file",
    "ansible_user",
)
PASSWORDS = ("ansible_password", "ansible_ssh_pass", "ansible_become_password", "ansible_become_pass")


class ActionModule(RemoteAction):
    """Writes files on the controller. The task must be delegated to localhost."""

    TRANSFERS_FILES = False

    def run(self, tmp=None, task_vars=None):
        """Generate the inventory and write changed files. Return `folder`, `changed_paths`, `notes` and `stale`."""
        super().run(tmp, task_vars)
        _spec, arguments = self.validate_argument_spec(documented(DOCUMENTATION))
        folder = os.path.abspath(os.path.expanduser(arguments["folder"]))
        try:
            hosts = read_hosts(self._loader, task_vars, arguments)
            found = plan(hosts, plain(definitions.defaults()), plain(definitions.constants()))
            files = document.files(found, dump)
            refuse_other_content(folder, files, arguments["overwrite"])
        except (Refusal, OSError, AnsibleError) as error:
            raise AnsibleActionFail(f"Nothing was written. {error}") from None
        result = self._execute_module(
            module_name="holdfast.persistence._service_apply",
            module_args={"files": desired_items(folder, files)},
            task_vars=task_vars,
        )
        if result.get("failed"):
            return result
        stale = [os.path.join(folder, name) for name in document.NAMES if name not in files]
        stale = [path for path in stale if os.path.exists(path)]
        notes = [{"area": note.area, "kind": note.kind, "about": note.about, "text": note.text} for note in found.notes]
        result.update(folder=folder, stale=stale, notes=notes)
        if stale:
            result["warnings"] = [f"{path} is left over from an earlier export. Delete it." for path in stale]
        return result


def read_hosts(loader, task_vars, arguments):
    """Return the facts for every host in the play. Raises Refusal if a host was not inspected, or AnsibleError."""
    names = task_vars["ansible_play_hosts_all"]
    hosts = []
    for name in names:
        raw = task_vars["hostvars"].raw_get(name)
        facts, probe = raw.get(arguments["facts"]), raw.get(arguments["probe"])
        if not facts or "valkey" not in facts or not probe or "os" not in probe:
            raise Refusal(
                f"{name} could not be inspected", "Fix the error from the previous task, or exclude the host."
            )
        templar = template.Templar(loader=loader, variables={**raw, "hostvars": task_vars["hostvars"]})
        connection = {variable: templar.template(raw[variable]) for variable in CONNECTION if variable in raw}
        hosts.append(
            Host(
                name=str(name),
                facts=plain(facts),
                memory=int(probe["memory_total_mib"] if facts.get("patroni") else probe["memory_mib"]),
                cpus=int(probe["cpus"]),
                codename=str(probe["os"]["codename"]),
                addresses=tuple(str(each["address"]) for each in probe["interfaces"]),
                connection={
                    **plain({key: value for key, value in connection.items() if value not in ("", None)}),
                    **{variable: "" for variable in PASSWORDS if raw.get(variable)},
                },
            )
        )
    return hosts


def refuse_other_content(folder, files, overwrite):
    """Raise Refusal if the output path is a file or has conflicting content."""
    if os.path.exists(folder) and not os.path.isdir(folder):
        raise Refusal(f"{folder} is a file", "Set export_inventory_dir to a directory path.")
    if overwrite or not os.path.isdir(folder) or not os.listdir(folder):
        return
    for name, content in files.items():
        try:
            with open(os.path.join(folder, name), encoding="utf-8") as stream:
                same = stream.read() == content
        except FileNotFoundError:
            same = False
        if not same:
            raise Refusal(
                f"{folder} is not empty and does not match this inventory ({name} would change)",
                "Set export_inventory_dir to an empty directory, or set export_inventory_overwrite=true to overwrite the files.",
            )


def dump(value):
    """Serialize a value as YAML."""
    return yaml.safe_dump(plain(value), sort_keys=False, width=140, allow_unicode=True)


def desired_items(folder, files):
    """Return the `files` argument for _service_apply, with all files owned by the current user."""
    user = pwd.getpwuid(os.getuid()).pw_name
    own = {"owner": user, "group": grp.getgrgid(os.getgid()).gr_name}
    folders = sorted({"", *(os.path.dirname(name) for name in files), *(["group_vars"] if len(files) > 1 else [])})
    found = [{"path": os.path.join(folder, name).rstrip("/"), **own, "mode": "0755"} for name in folders]
    return found + [
        {"path": os.path.join(folder, name), "content": content, **own, "mode": "0644"}
        for name, content in files.items()
    ]
