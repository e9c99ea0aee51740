# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that validates the inventory on the controller and reports all problems in a single failure."""

from __future__ import annotations

import contextlib
import functools
import os
import shutil
import ssl
import subprocess
import time
from dataclasses import replace

from ansible.plugins.action import ActionBase
from ansible.release import __version__

from ..module_utils.formatting import format_count
from ..module_utils.monitoring.status.host_inspection import read_ca_digests
from ..modules._preflight import DOCUMENTATION
from ..plugin_utils.applications.entries import GROUP
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.grammar.matching import find_violations
from ..plugin_utils.grammar.table import select_secret_grammar
from ..plugin_utils.model.cluster import GROUPS, Cluster
from ..plugin_utils.model.facts import ControllerFacts
from ..plugin_utils.model.inventory import load_inventory_host
from ..plugin_utils.model.settings import Settings
from ..plugin_utils.model.variables import VariableError
from ..plugin_utils.preflight import validation
from ..plugin_utils.preflight.rule import Problem
from ..plugin_utils.secrets import store

# The remove_node.yml tag for each inventory group.
TAGS = {"etcd": "etcd", "postgresql": "patroni", "balancer": "balancer", "valkey": "valkey", "backup": "pgbackrest"}


class ActionModule(ActionBase):
    """Read-only action that runs on the controller without a connection."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        """Validate the inventory and return `problems`, `advice` and `accepted`. The task fails if there are problems."""
        result = super().run(tmp, task_vars)
        _validation, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        cluster = build_cluster_model(self._loader, task_vars, arguments)
        if leaving := arguments["leaving_host"]:
            tags, groups = task_vars["ansible_run_tags"], task_vars["groups"]
            left_groups = [
                name for name, tag in TAGS.items() if leaving in groups.get(name, ()) and {"all", tag} & set(tags)
            ]
            verdict = validation.validate_host_removal(cluster, leaving, left_groups, arguments["skip_rules"])
            message = _format_removal_result(leaving, left_groups, verdict)
        else:
            verdict = validation.run_preflight(
                cluster, arguments["skip_rules"], report_unreachable_hosts(cluster, task_vars)
            )
            message = _format_result(cluster, verdict)
        result.update(changed=False, msg=message)
        if arguments["details"]:
            result.update(
                problems=[problem.to_dict() for problem in verdict.problems],
                advice=[problem.to_dict() for problem in verdict.warnings],
                accepted=[problem.to_dict() for problem in verdict.accepted],
            )
        if verdict.warnings:
            result["warnings"] = [validation.format_warning(problem) for problem in verdict.warnings]
        if verdict.problems:
            result["failed"] = True
        return result


def build_cluster_model(loader, task_vars, arguments):
    """Return the cluster of the managed hosts, with the controller's facts. Unlike load_cluster, this requires no valid variable.

    `loader` is a DataLoader, and `arguments` contains the action's options. Only `groups` and `hostvars` are read from `task_vars`.
    """
    groups, hosts = to_builtin(task_vars["groups"]), {}
    managed = exclude_unmanaged_hosts(groups)
    for name in managed["all"]:
        host = load_inventory_host(loader, task_vars["hostvars"], name, groups)
        # A play can pass these to the role, in which case they are not among the host's variables.
        for option in ("extra_groups", "extra_variables", "free_mib"):
            host.settings.variables.set_literal(f"preflight_{option}", to_builtin(arguments[option]))
        hosts[name] = replace(host, controller=inspect_controller_dirs(host.settings))
    return Cluster(hosts, groups).replace_groups(managed)


def exclude_unmanaged_hosts(groups):
    """Return the groups without unmanaged hosts (the standalone server for adopt.yml and application-only hosts)."""
    ours = {name for group in GROUPS for name in groups.get(group, ())}
    unmanaged = {*groups.get("standalone", ()), *(set(groups.get(GROUP, ())) - ours)}
    return {
        group: tuple(name for name in names if name not in unmanaged)
        for group, names in groups.items()
        if group != "standalone"
    }


def inspect_controller_dirs(settings: Settings) -> ControllerFacts:
    """Inspect the controller's directories that a host's settings name. The rules report a name that is unusable."""
    major, minor = __version__.split(".")[:2]
    facts = ControllerFacts(ansible_core=(int(major), int(minor)))
    with contextlib.suppress(VariableError):
        directory = settings.cluster_secrets_dir
        files = str(store.locate(directory)) if directory else ""
        facts = facts._replace(secrets=list_file_names(files), invalid_secrets=tuple(check_secret_files(files)))
        facts = facts._replace(exposed=list_non_private_paths(directory), tracked=list_git_tracked_files(directory))
    with contextlib.suppress(VariableError):
        if directory := store.locate_tls_dir(settings.tls_provider, settings.tls_dir):
            paths = [os.path.join(directory, name) for name in ("ca.crt", "clients-ca.crt")]
            members, clients = (frozenset(read_ca_digests(path)) for path in paths)
            facts = facts._replace(ca_digests=members, client_ca_digests=clients, ca_days_left=read_days_left(paths))
    with contextlib.suppress(VariableError):
        facts = facts._replace(unwritable=find_unwritable_path(settings.monitoring_export_dir))
    return facts


def read_days_left(paths):
    """Return the days until one of some PEM files has no valid CA, or None if none has a CA."""
    ends = []
    for path in paths:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # The tls role reports a file that is missing or damaged.
        with contextlib.suppress(OSError, ValueError):
            context.load_verify_locations(path)
            ends.append(max(ssl.cert_time_to_seconds(ca["notAfter"]) for ca in context.get_ca_certs()))
    return int((min(ends) - time.time()) // 86400) if ends else None


def list_file_names(directory):
    """Return the file names in a directory, or an empty set if it does not exist."""
    if not directory or not os.path.isdir(directory):
        return frozenset()
    return frozenset(entry.name for entry in os.scandir(directory) if entry.is_file() and entry.name != ".gitignore")


def check_secret_files(directory):
    """Yield (secret name, violation) for the files in a directory. As in read_or_create_secret, surrounding whitespace is ignored."""
    for file in sorted(list_file_names(os.path.expanduser(directory))):
        name, path = file.removesuffix(".next"), os.path.join(os.path.expanduser(directory), file)
        # The task that uses an unreadable secret reports the permissions.
        if os.access(path, os.R_OK):
            with open(path, encoding="utf-8", errors="surrogateescape") as stream:
                yield from (
                    (name, one) for one in find_violations(path, stream.read().strip(), select_secret_grammar(name))
                )


@functools.cache
def list_non_private_paths(directory):
    """Return the directory and any files in it with group or world permissions. A private directory yields no paths."""
    if not directory or not os.path.isdir(directory) or not os.stat(directory).st_mode & 0o077:
        return ()
    paths = [os.path.join(parent, name) for parent, _directories, names in os.walk(directory) for name in names]
    return (
        directory,
        *sorted(
            path for path in paths if os.lstat(path).st_mode & 0o077 and not path.endswith((".gitignore", store.FILE))
        ),
    )


@functools.cache
def list_git_tracked_files(directory):
    """Return the files in a directory that are tracked by Git. The result is empty without Git or a repository."""
    git = shutil.which("git")
    if not directory or not os.path.isdir(directory) or git is None:
        return ()
    listed = subprocess.run([git, "-C", directory, "ls-files", "-z"], capture_output=True, text=True, check=False)
    return tuple(name for name in listed.stdout.split("\0") if name not in ("", ".gitignore", store.FILE))


def find_unwritable_path(directory):
    """Return the path that prevents writing to a directory or its `dashboards` subdirectory, or an empty string."""
    if not directory:
        return ""
    for inner in ("", "dashboards"):
        path = os.path.abspath(os.path.join(os.path.expanduser(directory), inner))
        while not os.path.lexists(path):
            path = os.path.dirname(path)
        if not os.path.isdir(path) or not os.access(path, os.W_OK | os.X_OK):
            return path
    return ""


def report_unreachable_hosts(cluster, task_vars):
    """Yield a problem for every host in the play that could not be probed."""
    playing = set(task_vars.get("ansible_play_hosts_all", []))
    for host in cluster.list_hosts():
        if host.facts is None and host.name in playing:
            yield Problem(
                rule="host_unreachable",
                hosts=(host.name,),
                subject="",
                found="the host could not be probed",
                allowed="a reachable host with Python and root privileges",
                remedy="See the error above. Check the SSH and become settings, or add the host to cluster_hosts_down.",
            )


def _format_removal_result(leaving, left_groups, verdict):
    """Format the validation result for the inventory without the host being removed."""
    place = f"{leaving} in {', '.join(left_groups)}"
    if not verdict.problems:
        return f"Removing {place} would not cause any new inventory problems."
    rules = ", ".join(f'"{problem.rule}"' for problem in verdict.problems)
    return (
        f"Nothing was changed. Without {place}, site.yml would reject the inventory:\n{validation.format_problems(verdict.problems)}\n"
        "Fix the inventory and run site.yml first. If a later step will resolve these problems, rerun this playbook with"
        f""" -e '{{"preflight_skip_rules": [{rules}]}}'. site.yml will fail until the inventory is valid."""
    )


def _format_result(cluster, verdict):
    """Format the validation result for display."""
    accepted = f" {len(verdict.accepted)} accepted by preflight_skip_rules." if verdict.accepted else ""
    if not verdict.problems:
        hosts = format_count(len(cluster.list_hosts()), "host")
        return f"No problems found on {hosts}.{accepted}"
    count = len(verdict.problems)
    head = f"{format_count(count, 'problem')} found; no host was changed.{accepted}"
    return f"{head}\n{validation.format_problems(verdict.problems)}"
