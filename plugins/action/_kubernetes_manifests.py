# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that generates Kubernetes manifests from an inventory."""

from __future__ import annotations

import datetime
import os
import pwd

import yaml
from ansible.errors import AnsibleActionFail, AnsibleError

from ..module_utils.errors import AggregateError, OperationError
from ..modules._kubernetes_manifests import DOCUMENTATION
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.builtin_types import to_builtin
from ..plugin_utils.kubernetes import render
from ..plugin_utils.kubernetes.deployment import KubernetesTarget, PostgresqlSpec, ValkeySpec
from ..plugin_utils.model import patroni, secrets
from ..plugin_utils.model.cluster import ClusterHost
from ..plugin_utils.model.facts import HostFacts
from ..plugin_utils.model.inventory import load_cluster
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets import resolver, store
from ..plugin_utils.tls.action_support import require_cryptography
from ..plugin_utils.tls.certificates import DesiredCertificate
from ..plugin_utils.tls.store import CertificateStore, IssuanceOptions, read_file_if_exists

HOST = "kubernetes"
CLIENT = "kubernetes"


class ActionModule(RemoteAction):
    """Writes files on the controller. The task must be delegated to localhost."""

    def run(self, tmp=None, task_vars=None):
        """Render the manifests and write changed files. Return `directory`, `changed_paths` and `stale`."""
        super().run(tmp, task_vars)
        require_cryptography()
        _spec, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        try:
            builder = DeploymentBuilder(self._loader, task_vars, arguments["options"]["kubernetes_release"])
            require_deployed_secrets(arguments["options"])
            deployment = builder.build_deployment(arguments["options"])
            # Render without certificates first so that none are issued for an invalid configuration.
            render.render_manifest_files(deployment, {})
            issued, certificates = issue_certificates(builder, deployment, self._task.check_mode)
            files = render.render_manifest_files(deployment, certificates)
        except AggregateError as error:
            raise AnsibleActionFail("Nothing was written. " + "\n".join(error.problems)) from None
        except (OperationError, ValueError, OSError, AnsibleError) as error:
            raise AnsibleActionFail(f"Nothing was written. {error}") from None
        directory = arguments["options"]["kubernetes_dir"] or os.path.join(builder.secrets_dir, HOST)
        result = self._execute_module(
            module_name="holdfast.persistence._service_apply",
            module_args={"files": list_desired_files(os.path.abspath(directory), files)},
            task_vars=task_vars,
        )
        if result.get("failed"):
            return result
        stale = [os.path.join(directory, name) for name in render.FILES if name not in files]
        stale = [path for path in stale if os.path.exists(path)]
        if stale:
            result["warnings"] = [f"{path} is left over from an earlier run. Delete it." for path in stale]
        result.update(directory=directory, stale=stale, issued=issued, changed=bool(result.get("changed") or issued))
        return result


class DeploymentBuilder:
    """The inventory with role defaults applied, resolved without contacting any host."""

    def __init__(self, loader, task_vars, release):
        # The OS release is the only host fact that affects the manifests.
        self._cluster = load_cluster(loader, task_vars, HostFacts(release))
        # The inventory may never be deployed to hosts. If it has been, the store itself rejects a new secret.
        self._secrets = resolver.SecretResolver(loader, {**task_vars, resolver.MAY_CREATE: True})
        self.first_host = self._cluster.hosts[self._cluster.list_host_names("all")[0]]
        self.secrets_dir = self.first_host.settings.cluster_secrets_dir

    def build_deployment(self, options):
        """Return the model used to render the manifests. Raises AnsibleError, ValueError or OSError."""
        hosts = {group: self._cluster.list_hosts(group) for group in ("postgresql", "valkey")}
        return KubernetesTarget(
            name=self.first_host.settings.cluster_name,
            options=options,
            postgresql=self._build_postgresql_spec(hosts["postgresql"]) if hosts["postgresql"] else None,
            valkey=self._build_valkey_spec(hosts["valkey"]) if hosts["valkey"] else None,
        )

    def _build_postgresql_spec(self, hosts: list[ClusterHost]):
        settings = hosts[0].settings
        settings.declared_objects.reject_conflicts()
        return PostgresqlSpec(
            settings=settings,
            major=int(hosts[0].platform.postgresql),
            parameters={**patroni.build_default_parameters(hosts[0]), **settings.patroni_parameters},
            users=self._add_passwords(settings.declared_objects.users, "postgresql_user_"),
            hosts=[each.address for each in hosts],
            replication_password=self._secrets.resolve_refs(secrets.build_password_ref("postgresql_replication")),
        )

    def _build_valkey_spec(self, hosts: list[ClusterHost]):
        host = hosts[0]
        host.settings.declared_objects.reject_conflicts()
        if host.has_valkey_replication:
            raise OperationError(
                "valkey_mode is replication", "The Kubernetes manifests support Valkey only in cluster mode."
            )
        return ValkeySpec(
            settings=host.settings,
            instances=sum(len(each.valkey_ports) for each in hosts),
            version=host.platform.versions["valkey"],
            users=self._add_passwords(host.settings.declared_objects.valkey_users, "valkey_user_"),
            admin_password=self._secrets.resolve_refs(secrets.build_password_ref("valkey_admin")),
            replication_password=self._secrets.resolve_refs(secrets.build_password_ref("valkey_replication")),
        )

    def _add_passwords(self, users, prefix):
        return [
            {
                **user,
                "password": user.get("password")
                or self._secrets.resolve_refs(secrets.build_generated_secret_ref(prefix + user["name"])),
            }
            for user in users
        ]


def has_deployed_store():
    """Return whether the open secret store is one that the cluster's hosts also have."""
    state = store.read_state()
    return bool(state and state.content and not state.is_local)


def require_deployed_secrets(options):
    """Raise OperationError if a migration would generate other passwords than those of the running cluster."""
    if options["kubernetes_bootstrap"] != "new" and not (store.read_state() is None or store.read_files(store.FILES)):
        raise OperationError(
            f"kubernetes_bootstrap is {options['kubernetes_bootstrap']}, but this controller has no copy of the cluster's secrets",
            "Run secrets.yml first, because this playbook contacts no host.",
        )


def issue_certificates(builder: DeploymentBuilder, deployment, check_mode):
    """Issue certificates and return (reasons for issuing, certificates by purpose).

    In check mode, placeholders replace missing certificates so that the manifests can still be rendered. Raises AggregateError or OSError.
    """
    settings = builder.first_host.settings
    directory = store.locate_tls_dir(settings.tls_provider, settings.tls_dir)
    # This playbook contacts no host, so it cannot add to the store of a deployed cluster. The manifests contain these keys anyway.
    issued = os.path.expanduser(os.path.join(builder.secrets_dir, HOST, "tls"))
    if has_deployed_store() and not os.path.exists(os.path.join(directory, "ca.crt")):
        directory = issued
    if settings.tls_provider == "own":
        raise OperationError(
            "tls_provider is set to 'own', but certificates for Kubernetes can only be issued by the cluster CA",
            "Use your own PKI to create the Secrets described in docs/kubernetes.md.",
        )
    name = deployment.name
    terms = IssuanceOptions(
        name,
        datetime.datetime.now(datetime.UTC),
        *(settings.tls_days, settings.tls_renew_days, settings.tls_ca_days, settings.tls_client_days),
        leaves_dir=issued,
    )
    server = DesiredCertificate(name, deployment.valkey_service, tuple(deployment.list_valkey_dns_names()))
    leaves = {"valkey": server} if deployment.valkey else {}
    is_migration = deployment.postgresql is not None and deployment.options["kubernetes_bootstrap"] != "new"
    clients = {CLIENT: DesiredCertificate(name, CLIENT, (), ("client",))} if is_migration else {}
    if not leaves and not clients:
        return {}, {}
    with store.change_secrets(directory):
        outcome = CertificateStore(directory, terms, check_mode).ensure_certificates(HOST, leaves, clients)
    found = {service: split_pem_bundle(outcome.internal_ca_pem, pem) for service, pem in outcome.pems.items()}
    if is_migration:
        pair = [read_file_if_exists(os.path.join(issued, "clients", CLIENT + end)) for end in (".key", ".crt")]
        pem = None if None in pair else b"".join(filter(None, pair)).decode()
        found["machines"] = split_pem_bundle(outcome.internal_ca_pem, pem)
    return outcome.issue_reasons, found


def split_pem_bundle(ca_pem, pem):
    """Split a PEM bundle (key, then certificate) into the fields of a kubernetes.io/tls Secret."""
    key, mark, certificate = (pem or "").partition("-----BEGIN CERTIFICATE-----")
    return {"ca.crt": ca_pem or "", "tls.crt": mark + certificate, "tls.key": key}


def list_desired_files(directory, files):
    """Return the `files` argument for _service_apply. The current user owns all files and has sole access to the secrets."""
    owner = pwd.getpwuid(os.getuid()).pw_name
    found = [{"path": directory, "owner": owner, "mode": "0700"}]
    for name, manifests in files.items():
        content = yaml.safe_dump_all(to_builtin(manifests), sort_keys=False, width=140, explicit_start=True)
        access = {"mode": "0600", "sensitive": True} if name == render.SECRETS else {"mode": "0644"}
        found.append({"path": os.path.join(directory, name), "content": content, "owner": owner, **access})
    return found
