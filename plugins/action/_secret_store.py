# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that opens, changes and distributes the secret store."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from dataclasses import replace

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure

from ..module_utils.errors import OperationError
from ..module_utils.host.files import secret_store
from ..module_utils.host.files.content import read_text
from ..modules._secret_store import DOCUMENTATION
from ..plugin_utils import run_state
from ..plugin_utils.ansible_adapter.actions import format_no_log_json
from ..plugin_utils.ansible_adapter.variables import get_untemplated_vars, list_vault_passwords
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.model import inventory, secrets
from ..plugin_utils.model.variables import VariableError
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets import resolver, store, transfer

ARGUMENTS = parse_argument_spec(DOCUMENTATION)
# A shell script, because a release upgrade can break Python on a host. A login can print other lines.
FETCH = (
    """f={path}; [ ! -f "$f" ] || [ "$(sha256sum < "$f" | cut -c -{length})" = '{known}' ] || sed 's/^/store=/' "$f" """
)


class ActionModule(RemoteAction):
    """Each step is a method that takes the task's options and variables."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(ARGUMENTS)
        try:
            answer = getattr(self, f"_{options['step']}")(options, task_vars)
        except VariableError:
            # Preflight, or resolving the inventory, reports this next.
            answer = {}
        except (OperationError, OSError, ValueError) as error:
            prefix = "Nothing was changed. " if run_state.is_run_unchanged() else ""
            raise AnsibleActionFail(f"{prefix}{str(error).removesuffix('.')}.") from None
        return {**result, "changed": bool(answer.get("changes")), **answer}

    def _fetch(self, _options, task_vars):
        settings = inventory.load_host(self._loader, task_vars).settings
        path = secret_store.get_path(settings.cluster_name)
        cached = read_text(os.path.join(os.path.expanduser(settings.cluster_secrets_dir), store.FILE))
        script = FETCH.format(
            path=shlex.quote(path), length=secret_store.DIGEST_LENGTH, known=secret_store.compute_digest(cached)
        )
        # The playbook decides whether it needs this host. Acquiring the lock fails if that reveals a newer copy.
        with contextlib.suppress(AnsibleConnectionFailure):
            lines = re.findall(r"^store=(.*?)\r?$", self._low_level_execute_command(script)["stdout"], re.MULTILINE)
            host = self._task.delegate_to or task_vars["inventory_hostname"]
            store.add_copy(f"{host}:{path}", "".join(f"{line}\n" for line in lines))
        return {}

    def _download(self, options, task_vars):
        if not (destinations := self._resolve_destinations(task_vars)):
            return {}
        answer = self._run_on_host(options, task_vars, destinations=destinations)
        for location, content in answer.pop("copies", {}).items():
            store.add_copy(f"{task_vars['inventory_hostname']}:{location}", content)
        return answer

    def _open(self, options, task_vars):
        settings, spec = inventory.load_host(self._loader, task_vars).settings, task_vars["__playbook_spec"]
        directory = os.path.abspath(os.path.expanduser(settings.cluster_secrets_dir))
        tls_dir = os.path.expanduser(settings.tls_dir) if settings.tls_provider == "internal" else ""
        # After an interruption, some copies already have the new passphrase.
        new_passphrase = read_text(os.path.expanduser(spec["options"].get("secrets_new_passphrase_file") or "")).strip()
        passwords = [*list_vault_passwords(), *filter(None, [new_passphrase.encode()])]
        state = store.open_store(
            store.StoreState(settings.cluster_name, directory, to_builtin(spec["lock_hosts"])),
            tls_dir,
            passwords,
            may_abandon=spec["secret_store"] == "rebuild",
        )
        state, stale = transfer.add_plain_files(state, tls_dir, passwords)
        state.write()
        if stale:
            self._display.warning(
                f"The unencrypted files in {directory} are ignored, because the secret store has other values for {', '.join(stale[:5])}."
                " Delete them if they are outdated. Otherwise, apply them with secrets.yml -e secrets_import=DIRECTORY."
            )
        if options["strict"]:
            require_backup_passphrases(task_vars)
        # The copy is a convenience, and the inventory may be on a read-only file system.
        with contextlib.suppress(OSError):
            if not self._task.check_mode:
                store.update_controller_copy(state)
        return {}

    def _save(self, _options, task_vars):
        state = store.read_state()
        # Only the preflight shows that a secrets directory is that of this cluster.
        if not (state and (state.content or state.is_deferred)):
            return {}
        transfer.require_strong_new_passwords(store.read_files(store.FILES, "*.next"))
        changes = [f"move {len(state.plain_files)} files from {state.directory} into the secret store"] * bool(
            state.plain_files
        )
        if not self._task.check_mode and store.save_store(state):
            changes = changes or ["save the secret store"]
        return {"changes": changes}

    def _generate(self, _options, task_vars):
        plans, applications = list_host_plans(task_vars), task_vars["cluster_plan"]["applications"]
        values, directory = resolver.SecretResolver(self._loader, task_vars), store.FILES
        store.require_passphrase()
        if not run_state.has_run_lock_lease():
            replace(store.require_state(), is_deferred=True).write()
        # Each save takes a round trip to the hosts, so create all secrets at once. Others are still generated on first use.
        with store.change_secrets(directory):
            revision = store.read_digest()
            values.resolve_refs(secrets.list_required_refs(plans))
            if not self._task.check_mode:
                resolver.record_supplied_passwords(directory, values.resolve_refs(plans[0]["secrets"]["supplied"]))
                # Objects that an interrupted run leaves behind can then be traced to an application.
                update_applications(add=applications["unrecorded"])
        return {"changes": ["save the secret store"] * (store.read_digest() != revision)}

    def _retire(self, options, task_vars):
        applications = task_vars["cluster_plan"]["applications"]
        with store.change_secrets(store.FILES):
            self._delete({**options, "names": applications["retired_secrets"]}, task_vars)
            if not self._task.check_mode:
                update_applications(remove=applications["obsolete"])
        return {"changes": [f"forget {line}" for line in applications["obsolete"]]}

    def _delete(self, options, task_vars):
        directory = store.locate(task_vars["cluster_plan"]["secrets_dir"])
        with store.change_secrets(directory):
            names = [name for name in options["names"] if (directory / name).exists()]
            for name in () if self._task.check_mode else names:
                (directory / name).unlink()
        return {"changes": [f"delete {name}" for name in names]}

    def _manage(self, _options, task_vars):
        return {"changes": transfer.apply_options(task_vars["__options"], check_mode=self._task.check_mode)}

    def _distribute(self, options, task_vars):
        if not ((state := store.read_state()) and state.content):
            return {}
        # In check mode, a destination may not exist yet.
        is_skipped = self._task.check_mode and not run_state.is_run_unchanged()
        destinations = {} if is_skipped else self._resolve_destinations(task_vars)
        return self._run_on_host(options, task_vars, destinations=destinations, revision=state.build_host_request())

    def _resolve_destinations(self, task_vars):
        query = task_vars["cluster_plan"]["checks"]["queries"].get("destinations", {})
        return resolver.SecretResolver(self._loader, task_vars).resolve_refs(query)

    def _run_on_host(self, options, task_vars, **documents):
        """Run the module. An unreachable destination is only a warning unless the task is strict."""
        arguments = {"step": options["step"], **{name: format_no_log_json(value) for name, value in documents.items()}}
        answer = self._execute_module("holdfast.persistence._secret_store", arguments, task_vars=task_vars)
        errors = answer.pop("errors", [])
        if errors and options["strict"]:
            return {**answer, "failed": True, "msg": f"{'. '.join(errors)}. Rerun the playbook when that is resolved."}
        for error in errors:
            self._display.warning(f"{error}.")
        return answer


def list_host_plans(task_vars):
    """Return the plans of the hosts in the play."""
    hostvars = task_vars["hostvars"]
    return [
        to_builtin(get_untemplated_vars(hostvars, name)["cluster_plan"]) for name in task_vars["ansible_play_hosts"]
    ]


def require_backup_passphrases(task_vars):
    """Raise OperationError unless the open store has the generated passphrase of every backup destination."""
    queries = [plan["checks"]["queries"].get("destinations") for plan in list_host_plans(task_vars)]
    names = {name for one in secrets.find_refs(queries) for name in one.get("names", ())}
    if missing := ", ".join(sorted(name for name in names if not (store.FILES / name).exists())):
        raise OperationError(
            f"The backups cannot be read without {missing}, which is in no copy of the secret store that was found",
            f"Check the destinations in the inventory, or put a copy of {store.FILE} in cluster_secrets_dir; see docs/secrets.md",
        )


def update_applications(add=(), remove=()):
    """Change the record of the users and certificates that belong to applications."""
    if add or remove:
        lines = [*read_text(str(store.FILES / secrets.APPLICATIONS)).splitlines(), *add]
        text = "".join(f"{line}\n" for line in dict.fromkeys(lines) if line not in remove)
        store.write_files(store.FILES, {secrets.APPLICATIONS: text.encode()})
