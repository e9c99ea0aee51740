# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin kubernetes_manifests: writes the tier of an inventory as manifests for Kubernetes; see the module of its name."""

from __future__ import annotations

import datetime
import os
import pwd

import yaml
from ansible.errors import AnsibleActionFail, AnsibleError

from ..module_utils.refusal import Refusal, Refusals
from ..modules._kubernetes_manifests import DOCUMENTATION
from ..plugin_utils.arguments import documented
from ..plugin_utils.kubernetes import render
from ..plugin_utils.kubernetes.model import Postgresql, Tier, Valkey
from ..plugin_utils.model import patroni, reveal, secrets, variables
from ..plugin_utils.model.cluster import Facts
from ..plugin_utils.remote import RemoteAction
from ..plugin_utils.templates import plain
from ..plugin_utils.tls.certificates import IMPORT_ERROR, DesiredState
from ..plugin_utils.tls.store import Store, Terms, read_if_there

HOST = "kubernetes"
CLIENT = "kubernetes"
POOLS = {
    "max_client_conn": "pgbouncer_max_client_connections",
    "default_pool_size": "pgbouncer_default_pool_size",
    "min_pool_size": "pgbouncer_min_pool_size",
    "reserve_pool_size": "pgbouncer_reserve_pool_size",
    "max_db_connections": "pgbouncer_max_database_connections",
    "max_user_connections": "pgbouncer_max_user_connections",
    "max_prepared_statements": "pgbouncer_max_prepared_statements",
    "query_wait_timeout": "pgbouncer_query_wait_timeout",
    "server_lifetime": "pgbouncer_server_lifetime",
    "server_idle_timeout": "pgbouncer_server_idle_timeout",
}


class ActionModule(RemoteAction):
    """Runs on the controller alone; the task is delegated to localhost, where the files are written."""

    TRANSFERS_FILES = False

    def run(self, tmp=None, task_vars=None):
        """Render, and write what differs. Returns folder, changed_paths and stale."""
        super().run(tmp, task_vars)
        if IMPORT_ERROR is not None:
            raise AnsibleActionFail(
                f"certificates: {IMPORT_ERROR}: install the Python package cryptography, 42 or newer, for ansible-playbook"
            )
        _spec, arguments = self.validate_argument_spec(documented(DOCUMENTATION))
        try:
            inventory = Inventory(self._loader, task_vars, arguments["options"]["kubernetes_release"])
            tier = inventory.tier(arguments["options"])
            # Once without certificates, so that nothing is issued for what is refused.
            render.files(tier, {})
            issued, certificates = provide(inventory, tier, self._task.check_mode)
            files = render.files(tier, certificates)
        except Refusals as error:
            raise AnsibleActionFail("Nothing was written. " + "\n".join(error.problems)) from None
        except (Refusal, ValueError, OSError, AnsibleError) as error:
            raise AnsibleActionFail(f"Nothing was written. {error}") from None
        folder = arguments["options"]["kubernetes_dir"] or os.path.join(inventory.secrets, HOST)
        result = self._execute_module(
            module_name="holdfast.persistence._service_apply",
            module_args={"files": desired_items(os.path.abspath(folder), files)},
            task_vars=task_vars,
        )
        if result.get("failed"):
            return result
        stale = [os.path.join(folder, name) for name in render.FILES if name not in files]
        stale = [path for path in stale if os.path.exists(path)]
        if stale:
            result["warnings"] = [
                f"{path} is of an earlier run and no longer part of the tier: delete it" for path in stale
            ]
        result.update(folder=folder, stale=stale, issued=issued, changed=bool(result.get("changed") or issued))
        return result


class Inventory:
    """The inventory, with the roles' defaults where nothing is set, and without asking any host."""

    def __init__(self, loader, task_vars, release):
        # Nothing about a machine matters in Kubernetes except the release.
        self._cluster, self._release = variables.of_inventory(loader, task_vars, Facts(release)), release
        self._secrets = reveal.Secrets(loader, task_vars)
        self.first = self._cluster.hosts[self._cluster.group("all")[0]]
        self.secrets = self.first["cluster_secrets_dir"]

    def tier(self, options):
        """Return what manifests are made of. Raises AnsibleError, ValueError and OSError."""
        hosts = {
            group: [self._cluster.hosts[name] for name in self._cluster.group(group)]
            for group in ("postgresql", "valkey")
        }
        return Tier(
            name=self.first["cluster_name"],
            options=options,
            postgresql=self._postgresql(hosts["postgresql"]) if hosts["postgresql"] else None,
            valkey=self._valkey(hosts["valkey"]) if hosts["valkey"] else None,
        )

    def _postgresql(self, hosts):
        host = hosts[0]
        return Postgresql(
            instances=len(hosts),
            major=int(host["cluster_platform"]["postgresql"]["version"]),
            release=self._release,
            parameters={**patroni.shared_parameters(host), **host["patroni_parameters"]},
            users=self._with_passwords(host.declared.lists["patroni_users"], "postgresql_user_"),
            databases=host.declared.lists["patroni_databases"],
            hosts=[each.address for each in hosts],
            port=int(host["cluster_port_postgresql"]),
            repositories=host["pgbackrest_repositories"] if host.variables.is_given("pgbackrest_repositories") else [],
            synchronous_mode=host["patroni_synchronous_mode"],
            synchronous_strict=host["patroni_synchronous_mode_strict"],
            synchronous_number=int(host["patroni_synchronous_node_count"]),
            replication_networks=host["patroni_replication_networks"],
            application_networks=host["patroni_application_networks"],
            replication_password=self._secrets.reveal(secrets.password("postgresql_replication")),
            pool_mode=host["pgbouncer_pool_mode"],
            pools={name: host[variable] for name, variable in POOLS.items()},
        )

    def _valkey(self, hosts):
        host = hosts[0]
        if host.replicates_valkey():
            raise Refusal("valkey_mode is replication", "The Kubernetes manifests support only cluster mode")
        return Valkey(
            instances=sum(len(each.valkey_ports) for each in hosts),
            replicas=int(host["valkey_replicas"]),
            version=host["cluster_platform"]["valkey"]["version"],
            users=self._with_passwords(host.declared.lists["valkey_users"], "valkey_user_"),
            default_rules=host["valkey_user_rules"],
            node_timeout=int(host["valkey_node_timeout"]),
            full_coverage=host["valkey_require_full_coverage"],
            policy=host["valkey_maxmemory_policy"],
            appendonly=host["valkey_appendonly"],
            appendfsync=host["valkey_appendfsync"],
            save=host["valkey_save"],
            settings=host["valkey_settings"],
            admin_password=self._secrets.reveal(secrets.password("valkey_admin")),
            replication_password=self._secrets.reveal(secrets.password("valkey_replication")),
        )

    def _with_passwords(self, users, prefix):
        return [
            {**user, "password": user.get("password") or reveal.read_or_create(self.secrets, prefix + user["name"])}
            for user in users
        ]


def provide(inventory, tier, check_mode):
    """Return (what is issued and why, certificates by what they are for). Raises Refusals and OSError.

    In check mode a certificate that is missing stands in for itself, so that the rest can be shown.
    """
    host = inventory.first
    folder = host["tls_folder"]
    if host["tls_provider"] == "own":
        raise Refusal(
            "tls_provider is own: certificates for Kubernetes are issued by the cluster's own authority only",
            "Make the Secrets of docs/kubernetes.md by your own PKI",
        )
    name = tier.name
    terms = Terms(
        name,
        datetime.datetime.now(datetime.UTC),
        *(int(host[variable]) for variable in ("tls_days", "tls_renew_days", "tls_ca_days", "tls_client_days")),
    )
    leaves = {"valkey": DesiredState(name, f"{name}-valkey", tuple(tier.valkey_names()))} if tier.valkey else {}
    over = tier.postgresql is not None and tier.options["kubernetes_bootstrap"] != "new"
    clients = {CLIENT: DesiredState(name, CLIENT, (), ("client",))} if over else {}
    if not leaves and not clients:
        return {}, {}
    outcome = Store(folder, terms, check_mode).provide(HOST, leaves, clients)
    found = {service: parts(outcome.ca, pem) for service, pem in outcome.pems.items()}
    if over:
        pair = [read_if_there(os.path.join(folder, "clients", CLIENT + end)) for end in (".key", ".crt")]
        pem = None if None in pair else b"".join(pair).decode()
        found["machines"] = parts(outcome.ca, pem)
    return outcome.issued, found


def parts(authority, pem):
    """Return a PEM of key and certificate, in this order, as a Secret of the type kubernetes.io/tls has it."""
    key, mark, certificate = (pem or "").partition("-----BEGIN CERTIFICATE-----")
    return {"ca.crt": authority or "", "tls.crt": mark + certificate, "tls.key": key}


def desired_items(folder, files):
    """Return the argument of the module `files`: everything is the caller's own, secrets are nobody else's."""
    owner = pwd.getpwuid(os.getuid()).pw_name
    found = [{"path": folder, "owner": owner, "mode": "0700"}]
    for name, manifests in files.items():
        secret = name == render.SECRETS
        content = yaml.safe_dump_all(plain(manifests), sort_keys=False, width=140, explicit_start=True)
        mode = "0600" if secret else "0644"
        found.append(
            {"path": os.path.join(folder, name), "content": content, "owner": owner, "mode": mode, "sensitive": secret}
        )
    return found
