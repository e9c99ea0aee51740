# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that reports cluster status and findings as text, JSON or HTML."""

from __future__ import annotations

import datetime
import json
import os
from dataclasses import asdict
from pathlib import Path

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from ..module_utils.health import Finding, filter_by_severity, find_highest_severity, finding_to_dict, sort_by_severity
from ..module_utils.host.agents import installation
from ..module_utils.host.agents.layout import get_install_path
from ..module_utils.host.files.content import replace_file
from ..module_utils.monitoring.status import cluster_checks, cluster_status
from ..module_utils.monitoring.status.host_inspection import read_ca_digests
from ..module_utils.patroni.preconditions import check_member_requirements
from ..module_utils.postgresql.pooled_sessions import BackendSession, check_pooled_sessions
from ..modules._report import DOCUMENTATION
from ..plugin_utils.agents import bundle
from ..plugin_utils.ansible_adapter.variables import get_untemplated_vars
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.monitoring.report import page, terminal
from ..plugin_utils.secrets import store
from ..plugin_utils.tls.rotation_steps import STATE_FILE

DISPLAY = Display()
# Maps each engine-specific query to its check name and the engine that must be in the inventory.
CHECKS = {"replication": ("postgresql", "patroni"), "shards": ("valkey", "valkey")}


class ActionModule(ActionBase):
    """Prints directly to Ansible's display, bypassing the callback to preserve line breaks."""

    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        plan = to_builtin(task_vars["cluster_plan"])
        plan["addresses"] = {name: one for name, one in plan["addresses"].items() if name in plan["managed_hosts"]}
        down = {"__status": {"errors": ["listed in cluster_hosts_down"]}}
        hosts = [
            down if name in plan["hosts_down"] else get_untemplated_vars(task_vars["hostvars"], name)
            for name in plan["addresses"]
        ]
        answers = cluster_status.group_results_by_query(
            *([to_builtin(host.get(name, {})) for host in hosts] for name in ("__status", "__status_again"))
        )
        status = cluster_status.build_cluster_status(
            cluster=plan["name"],
            time=datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%d %H:%M:%S UTC"),
            timing=plan["patroni"]["timing"],
            vip=plan["vip"],
            addresses=plan["addresses"],
            engines=plan["checks"]["engines"],
            answers={**answers, "programs": [compare_agent_versions(answer) for answer in answers["programs"]]},
            declared=plan["checks"]["timing"],
            ca_digests=read_ca_digests(os.path.expanduser(f"{plan['tls']['dir']}/ca.crt")),
            zones=plan["checks"]["zones"],
            group_sizes={name: len(members) for name, members in plan["groups"].items()},
        )
        if options["view"] == "status":
            print_output(options["format"], status, terminal.render_status(status))
            return {**result, "changed": False}
        findings = sort_by_severity(
            [*collect_findings(status, answers, plan, options), *check_unfinished_rotations(plan)]
        )
        if options["view"] == "report":
            return {**result, **self._write_report(options["file"], status, findings)}
        summary = {
            "findings": [finding_to_dict(finding) for finding in findings],
            "worst": find_highest_severity(findings) or "",
        }
        print_output(
            options["format"],
            {"cluster": plan["name"], **summary},
            cluster_checks.format_findings(plan["name"], findings),
        )
        failures = filter_by_severity(findings, options["fail_on"])
        if failures:
            message = (
                f"{plan['name']}: {cluster_checks.summarize_findings(failures)}. See the findings and remedies above."
            )
            return {**result, "changed": False, "failed": True, "msg": message}
        return {**result, "changed": False}

    def _write_report(self, file, status, findings):
        """Write the HTML report unless in check mode. The result is always changed because the report has a timestamp."""
        path = os.path.abspath(file)
        summary = f"{status['cluster']}: {cluster_checks.summarize_findings(findings)}"
        if self._task.check_mode:
            return {"changed": True, "path": path, "msg": f"Would write {path}. {summary}"}
        try:
            # The report contains addresses and database names, so restrict it to its owner.
            replace_file(path, page.render_report(status, findings), mode=0o600)
        except OSError as error:
            raise AnsibleActionFail(
                f"Cannot write {path}: {error.strerror}. Choose a different report_file."
            ) from error
        return {"changed": True, "path": path, "msg": f"Wrote {path}. {summary}"}


def check_unfinished_rotations(plan):
    """Yield a warning for each unfinished rotation, whose progress is recorded in the secret store."""
    directory = store.locate(plan["secrets_dir"])
    files = sorted(path.name for pattern in ("*.next", "*.previous") for path in directory.glob(pattern))
    unfinished = {}
    if files:
        unfinished[f"A password rotation is unfinished ({', '.join(files)})"] = (
            "Run rotate_passwords.yml, update the applications, then run it with rotate_passwords_finish=true."
            " If the inventory's password was changed, only the last step is needed."
        )
    if Path(plan["tls"]["dir"], STATE_FILE).expanduser().exists():
        unfinished["A certificate rotation is unfinished"] = (
            "Run rotate_certificates.yml, which names any remaining step."
        )
    for found, remedy in unfinished.items():
        yield Finding("operation_unfinished", "warning", "secret store", found, "a finished operation", remedy)


def compare_agent_versions(answer):
    """Compare the agents installed on a host with the versions that this controller would install."""
    found = [
        asdict(
            installation.compare_installed_helper(name, get_install_path(name), bundle.build_bundle(name), installed)
        )
        for name, installed in answer.get("result", {}).items()
    ]
    return {"programs": found, "errors": answer.get("errors", [])}


def collect_findings(status, answers, plan, options):
    """Return the findings from the status model, the engine checks, and the comparison of pools with primary sessions."""
    by_host = {query: cluster_status.index_answers_by_host(plan["addresses"], one) for query, one in answers.items()}
    checks = {
        name: next(filter(None, answers[query]), {}) if engine in plan["checks"]["engines"] else None
        for query, (name, engine) in CHECKS.items()
    }
    checks |= {f"PostgreSQL on {name}": one for name, one in by_host["member"].items()}
    checks |= {f"PostgreSQL files on {name}": one for name, one in by_host["requirements"].items() if not one["result"]}
    checks |= {f"backup destinations of {name}": one for name, one in by_host["destinations"].items()}
    days = options["certificate_days_warning"], options["certificate_days_critical"]
    primary = (checks["postgresql"] or {}).get("result", {})
    sessions = [BackendSession(**session) for session in primary.get("sessions", [])]
    return [
        *cluster_checks.check_cluster({**status, "variables": plan["checks"].get("variables")}, checks, days),
        *check_pooled_sessions(sessions, {name: one["servers"] for name, one in by_host["pgbouncer"].items()}),
        *check_member_requirements(
            {name: one["result"] for name, one in by_host["requirements"].items() if one["result"]}
        ),
    ]


def print_output(output_format, data, lines):
    """Print `data` as JSON or `lines` as text, depending on the format."""
    DISPLAY.display(json.dumps(data, indent=2) if output_format == "json" else "\n".join(lines))
