# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that applies a step of a password rotation to the secret store."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import fsync_path, read_text, replace_file
from ..modules._password_rotation import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.secrets import rotation, store
from ..plugin_utils.secrets.resolver import SecretResolver, read_or_create_secret, record_supplied_passwords


class ActionModule(ActionBase):
    """Runs on the controller, without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        directory = store.locate(task_vars["cluster_plan"]["secrets_dir"])
        engine = task_vars["cluster_plan"][options["engine"]]
        names, files = engine["secrets"], {path.name for path in directory.glob("*")}
        values, supplied = SecretResolver(self._loader, task_vars), {}
        try:
            if options["step"] == "begin":
                references = task_vars["cluster_plan"]["secrets"]["supplied"]
                supplied = values.resolve_refs({name: references[name] for name in names if name in references})
                given = values.resolve_refs(engine.get("given_passwords", {}))
                new = (directory / f"{name}.next" for name in names)
                rotation.require_strong_passwords(
                    {**given, **{path.name: read_text(str(path)).strip() for path in new if path.name in files}}
                )
            # A generated password that the inventory has since replaced must not become valid again as NAME.previous.
            unused = {
                name for name, value in supplied.items() if str(value) != read_text(str(directory / name)).strip()
            }
            selected = set(engine.get("secrets_to_rotate", names)) - unused
            changes, notice = rotation.plan_secret_file_changes(options["step"], names, selected, files)
            if not self._task.check_mode:
                with store.change_secrets(directory):
                    for change in changes:
                        apply_file_change(change, directory)
                    record_supplied_passwords(directory, supplied)
        except (OperationError, OSError, ValueError) as error:
            raise AnsibleActionFail(str(error)) from None
        if notice:
            Display().display(notice)
        return {**result, "changed": bool(changes), "changes": [f"{one.verb} {one.target}" for one in changes]}


def apply_file_change(change, directory):
    """Apply and sync one change so that a crash cannot reorder it with the next."""
    target, source = directory / change.target, directory / change.source
    if change.verb == "generate":
        read_or_create_secret(str(directory), change.target)
    elif change.verb == "copy":
        replace_file(str(target), source.read_text(encoding="utf-8"), mode=0o600)
    elif change.verb == "move":
        source.replace(target)
    else:
        target.unlink()
    fsync_path(str(directory))
