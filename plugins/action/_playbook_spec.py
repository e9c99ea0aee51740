# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that validates playbook variables and converts them to their declared types."""

from __future__ import annotations

import atexit
import contextlib
import os
from pathlib import Path

from ansible.errors import AnsibleActionFail, AnsibleError
from ansible.module_utils.common.yaml import yaml_load
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from ..module_utils.errors import OperationError
from ..modules._playbook_spec import DOCUMENTATION
from ..plugin_utils import builtin_types
from ..plugin_utils.ansible_adapter import payload_cache, preload
from ..plugin_utils.ansible_adapter.variables import get_cli_option_values, get_extra_variables
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.model import role_specs, type_checks
from ..plugin_utils.model.cluster import GROUPS, select_backup_host
from ..plugin_utils.model.inventory import load_inventory_host
from ..plugin_utils.model.variables import convert_scalars
from ..plugin_utils.outdated import REMOVED_VARIABLES, REMOVED_WORKLOAD, OldReleaseError, reject_renamed_variables
from ..plugin_utils.playbook_spec import host_policy as policies
from ..plugin_utils.playbook_spec import names, specification, usage, values
from ..plugin_utils.preflight import text
from ..plugin_utils.secrets import store

DISPLAY = Display()
COLLECTION = Path(os.path.realpath(__file__)).parents[2]
NAMESPACE = "holdfast.persistence."

# Ansible imports this action in its main process at the start of every playbook, and forks a worker for each task and host.
preload.install_pre_fork_hooks()
# Exit handlers run in reverse order, so this one runs before Ansible deletes its temporary directory.
atexit.register(lambda: payload_cache.locate_payload_cache().save())
atexit.register(store.delete_decrypted_files)


class ActionModule(ActionBase):
    """Read-only action that runs on the controller without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        """Return the typed values of all options of the playbook and its imports in `options`."""
        result = super().run(tmp, task_vars)
        _checked, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        payload_cache.locate_payload_cache().restore()
        # Playbooks that skip `_verify_cluster_identity`, such as status.yml, would otherwise preload nothing.
        preload.request_plugin_preload(self)
        playbook = arguments["playbook"]
        files = sorted((COLLECTION / "playbooks/specs").glob("*.yml"))
        specs = {path.stem: specification.parse_spec(path.stem, yaml_load(path.read_bytes())) for path in files}
        roles = {
            role: {name: option for entry in entries.values() for name, option in (entry.get("options") or {}).items()}
            for role, entries in role_specs.load_argument_specs().items()
        }
        options, validation = specification.collect_playbook_options(playbook, specs), specs[playbook].validation
        given = get_extra_variables(self._loader)
        # Ansible rebuilds a host's variables on every hostvars access, so fetch them only once.
        hosts = {host: task_vars["hostvars"][host] for host in task_vars["groups"]["all"]}
        custom = {name for own in get_values_by_host("preflight_extra_variables", hosts).values() for name in own or ()}
        if outdated := ", ".join(find_outdated_settings(hosts, custom)):
            error = OldReleaseError(
                f"The settings of release 0.1 or 0.2 are still in use ({outdated})", "replace them and run site.yml"
            )
            return {**result, "failed": True, "msg": f"Nothing was changed. {error}."}
        try:
            reject_renamed_variables(hosts.values())
        except OperationError as error:
            return {**result, "failed": True, "msg": f"Nothing was changed. {error}."}
        invoked = list_invoked_playbooks(specs, get_cli_option_values("args"))
        tags = [*get_cli_option_values("tags"), *get_cli_option_values("skip_tags")]
        errors = [
            *names.check_variable_names(given, invoked, specs, roles, custom),
            *names.check_tag_names(tags, invoked, specs),
            *find_type_errors(given, roles),
            *find_grammar_violations(tuple(validation.written_prefixes), self._loader, task_vars),
        ]
        chosen = {}
        for name, option in options.items():
            try:
                chosen[name] = self._get_option_or_default(name, option, hosts)
            except OperationError as error:
                errors.append(str(error))
        if target := specs[playbook].target:
            host, selected = chosen.get(target["option"], ""), task_vars["ansible_run_tags"]
            errors += names.check_target_host(specs[playbook], host, selected, task_vars["groups"])
        try:
            down = read_declared_down_hosts(hosts)
            specs[playbook] = specification.select_spec_for_options(playbook, specs, chosen)
        except OperationError as error:
            return {**result, "failed": True, "msg": f"Nothing was changed. {error}."}
        policy, groups, selected = specs[playbook].hosts, task_vars["groups"], task_vars["ansible_play_hosts_all"]
        if ("backup",) in specs[playbook].required_groups and not groups.get("backup"):
            groups = {**groups, "backup": self._find_backup_host_substitute(playbook, task_vars, down)}
        # A target that is declared dead is never required, even if it is not in cluster_hosts_down.
        lost = [chosen[target["option"]]] if chosen.get(target.get("dead_option")) else []
        running = [name for name in selected if name not in (*down, *lost)]
        errors += [
            *policies.find_policy_violations(playbook, policy, groups, [*selected, *lost], sorted({*down} - {*lost}))
        ] or [
            *names.check_required_groups(specs[playbook], running, groups),
            *names.check_tags_match_hosts(get_cli_option_values("tags") if invoked else (), running, groups),
        ]
        if boolean(given.get(specification.HELP, False)):
            DISPLAY.display(usage.render_help(specs[playbook], options))
            return {**result, "failed": True, "msg": "Exiting without changes because help=true is set."}
        if errors:
            return {**result, "failed": True, "msg": f"Nothing was changed. {'. '.join(errors)}."}
        if down:
            steps = policies.list_postponed_steps(groups, down) if policy.limit == "running" else []
            left_out = "; ".join([f"{', '.join(down)} (cluster_hosts_down)", *steps])
            DISPLAY.warning(f"Skipping {left_out}. Run site.yml once the skipped hosts are back online.")
        used = [name for name in policies.expand_host_selectors(policy.uses, groups) if name not in (*down, *lost)]
        is_offline, is_open = validation.secret_store == "controller", store.STATE.exists()
        lock_hosts = [] if is_offline else policies.select_run_lock_hosts(groups, [*down, *lost])
        readable = [] if is_offline or is_open else policies.expand_host_selectors(["all"], groups)
        return {
            **result,
            "changed": False,
            "secret_store": validation.secret_store,
            "is_store_open": is_open,
            "store_hosts": [name for name in readable if name in running or name in lock_hosts],
            "options": {**task_vars.get("__options", {}), **chosen},
            "down": [
                name for name in policies.expand_host_selectors(["all", "every host"], groups) if name in (*down, *lost)
            ],
            "used": used,
            "next_step_advice": specs[playbook].advice,
            "identity_checks": list(validation.identity_checks),
            "resolves_later": validation.resolves_later,
            "lock_hosts": lock_hosts,
            "peers": [name for name in used if name not in selected and policy.limit == "running"],
        }

    def _find_backup_host_substitute(self, playbook, task_vars, down):
        """Return the PostgreSQL host that runs the jobs which the playbook needs, in a list, or no host."""
        names = select_backup_host(task_vars["groups"], down)
        hosts = (load_inventory_host(self._loader, task_vars["hostvars"], name) for name in names)
        try:
            return [
                one.name
                for one in hosts
                if (one.has_backup_jobs if playbook == "restore_drill" else one.is_backup_host)
            ]
        except OperationError as error:
            raise AnsibleActionFail(f"Nothing was changed. {error}.") from None

    @staticmethod
    def _get_option_or_default(name, option, hosts):
        """Return the value of an option, or its default if no host sets it. Raises OperationError."""
        found = get_values_by_host(name, hosts)
        value = values.require_same_on_all_hosts(name, found, is_secret=bool(option.get("no_log"))) if found else None
        if option.get("required") and value in (None, ""):
            summary = option["description"].partition(".")[0]
            raise OperationError(f"{name} is required", f"Set it to the {summary[0].lower()}{summary[1:]}")
        return option.get("default") if value is None else values.parse_option(name, value, option)


def read_declared_down_hosts(hosts):
    """Return cluster_hosts_down. Raises OperationError unless it is the same list of names for every host."""
    found = get_values_by_host("cluster_hosts_down", hosts)
    first, *others = (found.get(name, []) for name in hosts)
    if not isinstance(first, list) or not all(isinstance(name, str) for name in first):
        raise OperationError(
            f"cluster_hosts_down is {first!r}", "Expected a list, as in -e '{cluster_hosts_down: [node2]}'"
        )
    if any(other != first for other in others):
        raise OperationError(
            "cluster_hosts_down differs between hosts", "Set it in group_vars/all or with --extra-vars"
        )
    return first


def get_values_by_host(name, hosts):
    """Return a variable's value for each host that defines it.

    `hosts` maps host names to their variables. Raises OperationError if a template cannot be evaluated.
    """
    found = {}
    for host, own in hosts.items():
        if name in own:
            try:
                found[host] = builtin_types.to_builtin(own[name])
            except AnsibleError as error:
                raise OperationError(f"{name} on {host} cannot be evaluated: {error}") from error
    return found


def find_outdated_settings(hosts, custom):
    """Return the settings of release 0.1 or 0.2 that any host has. `custom` lists the operator's own variables."""
    found = [name for name in REMOVED_VARIABLES if name not in custom and any(name in own for own in hosts.values())]
    # A value may depend on facts that have not been gathered yet.
    with contextlib.suppress(OperationError):
        if REMOVED_WORKLOAD in get_values_by_host("patroni_workload", hosts).values():
            found.append(f"patroni_workload: {REMOVED_WORKLOAD}")
    return found


def find_type_errors(given, roles):
    """Yield an error message for each role variable in `--extra-vars` that cannot be converted to its type.

    Templated values are skipped, because the preflight checks validate them after evaluation.
    """
    for declared in roles.values():
        for name in sorted(set(given) & declared.keys()):
            option = declared[name]
            value = convert_scalars(builtin_types.to_builtin(given[name]), option)
            if "{{" not in str(value):
                yield from map(
                    str, type_checks.find_type_errors(name, value, option, secret=role_specs.is_secret_variable(option))
                )


def find_grammar_violations(prefixes, loader, task_vars):
    """Return an error message for each role variable that has one of the prefixes and does not match its grammar."""
    found = {}
    for host in sorted({host for group in GROUPS for host in task_vars["groups"].get(group, ())} if prefixes else ()):
        settings = load_inventory_host(loader, task_vars["hostvars"], host).settings
        with contextlib.suppress(OperationError):
            # The action converts this variable, so it may also be a string.
            if "invalid_text" not in str(settings.evaluate_variable("preflight_skip_rules")):
                for violation in text.find_variable_syntax_errors(settings, prefixes):
                    found.setdefault(violation, []).append(host)
    return [f"{violation} [invalid_text on {', '.join(where)}]" for violation, where in found.items()]


def list_invoked_playbooks(specs, arguments):
    """Return the collection playbooks on the command line, or an empty list if it includes a third-party playbook."""
    found = []
    for argument in arguments:
        path = Path(argument)
        ours = path.suffix in {".yml", ".yaml"} and path.resolve().parent == COLLECTION / "playbooks"
        name = path.stem if ours else argument.removeprefix(NAMESPACE)
        if name not in specs or not (ours or argument.startswith(NAMESPACE)):
            return []
        found.append(name)
    return found
