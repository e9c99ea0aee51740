# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that issues certificates on the controller and installs them on the host."""

from __future__ import annotations

import os

from ansible.module_utils.common.validation import check_type_path

from ..module_utils.errors import OperationError
from ..modules._tls_files import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.secrets import store
from ..plugin_utils.service_action import ServiceDeployAction
from ..plugin_utils.tls import revocation
from ..plugin_utils.tls.action_support import build_issuance_options, report_certificate_errors
from ..plugin_utils.tls.certificates import DesiredCertificate
from ..plugin_utils.tls.store import CertificateStore, HostCertificates, load_external_certificates

ARGUMENTS = parse_argument_spec(DOCUMENTATION)


def load_or_issue_certificates(
    plan: dict, host: str, check_mode: bool, may_create_ca: bool = False
) -> HostCertificates:
    """Return the certificates in a host's plan, issuing them if necessary. Raises OperationError or OSError."""
    tls, directory = plan["tls"], check_type_path(plan["tls"]["dir"])
    if tls["provider"] == "own" and tls["revoked"]:
        raise OperationError(
            "tls_revoked requires the CA keys, but tls_provider is set to 'own'",
            "Clear tls_revoked and supply your own CRLs through ssl_crl_file in patroni_host_parameters.",
        )
    options = build_issuance_options(plan)
    services = {
        entry["service"]: DesiredCertificate(
            plan["name"],
            entry.get("common_name", ""),
            tuple(map(str, entry.get("names", ()))),
            tuple(entry.get("usages", DesiredCertificate.usages)),
        )
        for entry in tls["certificates"]
    }
    if tls["provider"] == "own":
        return load_external_certificates(directory, host, services, options.now)
    if not (check_mode or may_create_ca or os.path.exists(ca_path := os.path.join(directory, "ca.crt"))):
        raise OperationError(
            f"{ca_path} is missing. Only site.yml can create a CA",
            "Run it if this is a new cluster. Otherwise, see docs/runbooks/secrets-directory.md.",
        )
    clients = {name: DesiredCertificate(plan["name"], name, (), ("client",)) for name in map(str, tls["clients"])}
    with store.change_secrets(directory):
        return CertificateStore(directory, options, check_mode).ensure_certificates(
            host, services, clients, tls["formats"]
        )


def build_file_arguments(plan: dict, outcome: HostCertificates) -> tuple[list[dict], list[str]]:
    """Return the `files` argument for _service_apply and the paths whose content is unknown in check mode."""
    dest = plan["tls_dir"]
    owners = {entry["service"]: entry["owner"] for entry in plan["tls"]["certificates"]}
    files: list[dict] = [{"path": dest, "mode": "0755"}]
    if outcome.crl_pem:
        files.append({"path": os.path.join(dest, revocation.FILE), "content": outcome.crl_pem, "mode": "0644"})
    pending = []
    contents = [
        ("ca.crt", outcome.internal_ca_pem, "root", "0644"),
        ("both-ca.crt", outcome.combined_ca_pem, "root", "0644"),
    ]
    contents += [(name + ".pem", pem, owners[name], "0600") for name, pem in outcome.pems.items()]
    for name, content, owner, mode in contents:
        path = os.path.join(dest, name)
        if content is None:
            pending.append(path)
        else:
            files.append({"path": path, "content": content, "owner": owner, "mode": mode, "sensitive": mode == "0600"})
    return files, pending


class ActionModule(ServiceDeployAction):
    """Issues and installs the certificates for one host."""

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        _checked, params = self.validate_argument_spec(ARGUMENTS)
        plan = {key: to_builtin(task_vars["cluster_plan"][key]) for key in ("name", "tls_dir", "tls")}
        if params["certificates"]:
            plan["tls"] |= {"certificates": params["certificates"], "clients": []}
        # Like secrets, a CA may be created only after the preflight checks have inspected the hosts.
        may_create_ca = "__preflight_verdict" in task_vars
        with report_certificate_errors():
            outcome = load_or_issue_certificates(
                plan, task_vars["inventory_hostname"], self._task.check_mode, may_create_ca
            )
        files, pending = build_file_arguments(plan, outcome)
        result = self.apply_service_request({"files": files}, task_vars)
        if result.get("failed"):
            return result
        lines = [f"# {name} is issued: {reason}\n" for name, reason in outcome.issue_reasons.items()]
        result["issued"] = outcome.issue_reasons
        result["changed"] = bool(result.get("changed") or lines)
        result["changed_paths"] = [*result.get("changed_paths", []), *pending]
        if lines:
            result["diff"] = [{"prepared": "".join(lines)}, *result.get("diff", [])]
        return result
