# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin preflight: judges the whole inventory on the controller, and fails once with everything it found."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
from collections.abc import Mapping

from ansible.plugins.action import ActionBase
from ansible.release import __version__

from ..module_utils.apt.availability import Unavailable
from ..module_utils.tls.ca import digests
from ..modules._preflight import DOCUMENTATION
from ..plugin_utils.applications.declare import declare
from ..plugin_utils.applications.model import GROUP
from ..plugin_utils.arguments import documented
from ..plugin_utils.model import definitions, variables
from ..plugin_utils.model.cluster import VariableError
from ..plugin_utils.preflight import validation
from ..plugin_utils.preflight.model import KNOWN_GROUPS, Collection, Host, Inventory, Probe, Problem

# The tag with which remove_node.yml takes a host out of each group.
TAGS = {"etcd": "etcd", "postgresql": "patroni", "balancer": "balancer", "valkey": "valkey", "backup": "pgbackrest"}


class ActionModule(ActionBase):
    """Runs on the controller alone: it needs no connection and changes nothing."""

    TRANSFERS_FILES = False
    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        """Judge the inventory. Returns problems, advice and accepted problems; failed if there are problems."""
        result = super().run(tmp, task_vars)
        _validation, arguments = self.validate_argument_spec(
            documented(DOCUMENTATION),
        )
        inventory = read_inventory(self._loader, task_vars, arguments)
        if leaving := arguments["leaving_host"]:
            tags, groups = task_vars["ansible_run_tags"], task_vars["groups"]
            tiers = [name for name, tag in TAGS.items() if leaving in groups.get(name, ()) and {"all", tag} & set(tags)]
            verdict = validation.evaluate_without(inventory, leaving, tiers, arguments["skip_rules"])
            message = _message_left(leaving, tiers, verdict)
        else:
            verdict = validation.evaluate(inventory, arguments["skip_rules"], not_probed(inventory, task_vars))
            message = _message(inventory, verdict)
        result.update(changed=False, msg=message)
        if arguments["details"]:
            result.update(
                problems=[problem.as_dict() for problem in verdict.problems],
                advice=[problem.as_dict() for problem in verdict.warnings],
                accepted=[problem.as_dict() for problem in verdict.accepted],
            )
        if verdict.warnings:
            result["warnings"] = [validation.sentence(problem) for problem in verdict.warnings]
        if verdict.problems:
            result["failed"] = True
        return result


def read_inventory(loader, task_vars, arguments):
    """Read everything that rules need.

    Parameters: loader, a DataLoader; task_vars, of which groups and hostvars count;
    arguments, of the action.
    """
    groups = without_strangers(task_vars["groups"])
    major, minor = __version__.split(".")[:2]
    return Inventory(
        hosts=tuple(_read_host(name, groups, task_vars["hostvars"], loader=loader) for name in groups.get("all", ())),
        groups=groups,
        collection=collection(),
        extra_groups=frozenset(arguments["extra_groups"]),
        extra_variables=frozenset(arguments["extra_variables"]),
        free_mib=arguments["free_mib"],
        ansible_core=(int(major), int(minor)),
    )


@functools.cache
def collection():
    """Return what the roles define."""
    defaults, constants, prefix = definitions.defaults(), definitions.constants(), "cluster_port_"
    options = {name: option for role in definitions.options().values() for name, option in role.items()}
    return Collection(
        platforms={
            name: {**release, "packages": {**constants["cluster_packages"], **release.get("packages", {})}}
            for name, release in constants["cluster_platforms"].items()
        },
        ports={name.removeprefix(prefix): port for name, port in defaults.items() if name.startswith(prefix)},
        timings=constants["cluster_timings"],
        options={**options, **{alias: options[name] for alias, name in definitions.ALIASES.items()}},
        roles=frozenset(definitions.options()),
        fixed=frozenset(constants),
    )


def without_strangers(groups):
    """Return the groups without hosts that are left alone: a server that adopt.yml takes over, and those that applications alone run on."""
    ours = {name for group in KNOWN_GROUPS for name in groups.get(group, ())}
    strangers = {*groups.get("standalone", ()), *(set(groups.get(GROUP, ())) - ours)}
    return {
        group: tuple(name for name in names if name not in strangers)
        for group, names in groups.items()
        if group != "standalone"
    }


def _read_host(name, groups, hostvars, *, loader):
    """Read one host: the variables that rules need and those of ours that the operator set."""
    own = variables.of_inventory_host(loader, hostvars, name)
    set_by_tasks = (variables.PROBE, variables.PLAN, *variables.READ_ONLY)
    given = frozenset(key for key in own.raw if isinstance(key, str) and key not in set_by_tasks)
    values, failed = {}, {}
    for variable in sorted({name for name in validation.NEEDED if name in own} | (given & collection().options.keys())):
        try:
            values[variable] = own[variable]
        except VariableError as error:
            # A default may need what only the installation finds out; the operator's own values must be sound now.
            if variable in given:
                failed[variable] = error.reason
    # The rules treat the users and databases of applications like the operator's own.
    values.update((name, found) for name, found in declare(values).lists.items() if found or name in values)
    folder = values.get("tls_folder") or ""
    return Host(
        name=name,
        groups=frozenset(group for group, names in groups.items() if name in names),
        variables=values,
        given=given,
        failed=failed,
        probe=Probe.from_result(own.raw[variables.PROBE]) if own.facts else None,
        authorities=read_authorities(os.path.join(folder, "ca.crt")) if folder else frozenset(),
        client_authorities=read_authorities(os.path.join(folder, "clients-ca.crt")) if folder else frozenset(),
        secrets=read_names(values.get("cluster_secrets_dir") or ""),
        exposed=read_exposed(values.get("cluster_secrets_dir") or ""),
        tracked=read_tracked(values.get("cluster_secrets_dir") or ""),
        unwritable=read_unwritable(values.get("monitoring_export_dir")),
        unavailable=_unavailable(own.raw.get(variables.PROBE)),
    )


def _unavailable(result):
    """Return what the host's apt can't install, out of the result of host_probe."""
    found = result.get("unavailable", ()) if isinstance(result, Mapping) else ()
    return tuple(Unavailable(str(item["package"]), str(item["reason"])) for item in found)


def read_authorities(path):
    """Return the digests of the certificates in a file, none where there is no file."""
    try:
        with open(path, encoding="utf-8") as stream:
            return frozenset(digests(stream.read()))
    except FileNotFoundError:
        return frozenset()


def read_names(folder):
    """Return the names of the files in a folder, none where there is no folder."""
    if not folder or not os.path.isdir(folder):
        return frozenset()
    return frozenset(entry.name for entry in os.scandir(folder) if entry.is_file())


@functools.cache
def read_exposed(folder):
    """Return what others than the owner may open in a folder: the folder itself, or files if it is open."""
    if not folder or not os.path.isdir(folder) or not os.stat(folder).st_mode & 0o077:
        return ()
    paths = [os.path.join(parent, name) for parent, _folders, names in os.walk(folder) for name in names]
    return (
        folder,
        *sorted(path for path in paths if os.lstat(path).st_mode & 0o077 and not path.endswith(".gitignore")),
    )


@functools.cache
def read_tracked(folder):
    """Return the files of a folder that git keeps, none without git or a repository."""
    git = shutil.which("git")
    if not folder or not os.path.isdir(folder) or git is None:
        return ()
    listed = subprocess.run([git, "-C", folder, "ls-files", "-z"], capture_output=True, text=True, check=False)
    return tuple(name for name in listed.stdout.split("\0") if name and name != ".gitignore")


def read_unwritable(folder):
    """Return what keeps this user from writing a folder and its `dashboards`, empty if nothing does."""
    if not folder or not isinstance(folder, str):
        return ""
    for inner in ("", "dashboards"):
        path = os.path.abspath(os.path.join(os.path.expanduser(folder), inner))
        while not os.path.lexists(path):
            path = os.path.dirname(path)
        if not os.path.isdir(path) or not os.access(path, os.W_OK | os.X_OK):
            return path
    return ""


def not_probed(inventory, task_vars):
    """Yield a problem for every host of the play that could not be looked at."""
    playing = set(task_vars.get("ansible_play_hosts_all", []))
    for host in inventory.stack:
        if host.probe is None and host.name in playing:
            yield Problem(
                rule="host_unreachable",
                hosts=(host.name,),
                subject="",
                found="a host that the preflight could not look at",
                allowed="hosts that Ansible reaches, with Python and root's rights",
                remedy="see the error above; correct ansible_host, the key or become, or list the host in cluster_hosts_down",
            )


def _message_left(leaving, tiers, verdict):
    """Return the text about the inventory that a host leaves."""
    place = f"{leaving} in {', '.join(tiers)}"
    if not verdict.problems:
        return f"Without {place} the inventory is as sound as it was."
    rules = ", ".join(f'"{problem.rule}"' for problem in verdict.problems)
    return (
        f"Nothing was changed. Without {place} site.yml would refuse the inventory:\n{validation.render(verdict.problems)}\n"
        "Mend that first (change the inventory and run site.yml). Where a further step mends it, run this playbook again with"
        f""" -e '{{"preflight_skip_rules": [{rules}]}}'; site.yml runs again once the inventory is sound."""
    )


def _message(inventory, verdict):
    """Return the text that an operator reads."""
    accepted = f" {len(verdict.accepted)} accepted by preflight_skip_rules." if verdict.accepted else ""
    if not verdict.problems:
        hosts = f"{len(inventory.stack)} host{'' if len(inventory.stack) == 1 else 's'}"
        return f"No problems found on {hosts}.{accepted}"
    count = len(verdict.problems)
    head = f"{count} problem{'' if count == 1 else 's'} found; no host was changed.{accepted}"
    return f"{head}\n{validation.render(verdict.problems)}"
