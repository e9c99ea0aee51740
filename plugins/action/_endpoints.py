# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that tests application logins and writes connection settings on the controller."""

from __future__ import annotations

import difflib
import os
import re

from ansible.errors import AnsibleActionFail, AnsibleError

from ..module_utils.errors import OperationError
from ..modules._endpoints import DOCUMENTATION
from ..plugin_utils.applications import client_config
from ..plugin_utils.applications.access import AkkaActorSystem, Application, CdcSource, PostgresqlLogin, ValkeyLogin
from ..plugin_utils.applications.entries import EVENT_STORES, GROUP, JOURNALS
from ..plugin_utils.applications.event_stores import build_slot_name, get_marten_daemon_pool, list_cdc_stores
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.model.cluster import Cluster
from ..plugin_utils.model.inventory import load_cluster
from ..plugin_utils.model.schema import User
from ..plugin_utils.remote_action import RemoteAction
from ..plugin_utils.secrets import resolver
from ..plugin_utils.secrets import store as secret_store
from ..plugin_utils.tls.store import read_file_if_exists, write_file_atomically

# Maps each output file name to the suffix of its source file in the client certificate directory.
CERTIFICATE_FILES = {"client.crt": ".crt", "client.key": ".key"}
OTHER_FORMS = {"client.der": ".der", "client.p12": ".p12", "client.p12.password": ".p12.password"}


# Matches a PostgreSQL SCRAM verifier or Valkey password hash stored instead of a plaintext password.
VERIFIER = re.compile(r"SCRAM-SHA-256\$|#[0-9a-f]{64}\Z")


class ActionModule(RemoteAction):
    """Tests the logins from the task's host and writes the files on the controller."""

    def run(self, tmp=None, task_vars=None):
        """Return `changed_paths` and `directories`. Nothing is written if a login fails."""
        super().run(tmp, task_vars)
        _checked, arguments = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        try:
            builder = EndpointBuilder(load_cluster(self._loader, task_vars))
            arguments["dest"] = os.path.abspath(arguments["dest"] or os.path.join(builder.secrets_dir, "endpoints"))
            wanted = builder.build_applications(arguments)
            contents = {
                os.path.join(arguments["dest"], application.name): {
                    **{name: text.encode() for name, text in client_config.render_client_files(application).items()},
                    **builder.read_certificates(application),
                }
                for application in wanted
            }
            reject_unmanaged_files(contents)
        except (OperationError, AnsibleError, OSError, ValueError) as error:
            raise AnsibleActionFail(f"Nothing was written. {error}") from None
        logins = [list_application_logins(application) for application in wanted]
        places = {engine: [one for own in logins for one in own[engine]] for engine in ("postgresql", "valkey")}
        result = self._execute_module(
            module_name="holdfast.persistence.endpoint_check",
            module_args={**places, **{name: arguments[name] for name in ("ca_cert", "client_cert")}},
            task_vars=task_vars,
        )
        if result.get("failed"):
            return result
        if result["problems"]:
            problems = "; ".join(result["problems"])
            raise AnsibleActionFail(
                f"Nothing was written. {problems}. If you added an application, run site.yml first."
            )
        changed = write_endpoint_files(contents, self._task.check_mode)
        directories = {os.path.basename(directory): directory for directory in contents}
        silent = [
            f"{place} is not accepting connections. Applications will use other endpoints until it recovers."
            for place in result["unreachable_endpoints"]
        ]
        reported = {"warnings": silent} if silent else {}
        return {"changed": bool(changed), "changed_paths": changed, "directories": directories, **reported}


class EndpointBuilder:
    """Collects the addresses, passwords and certificates with which applications connect to a cluster."""

    def __init__(self, cluster: Cluster):
        hosts = cluster.list_hosts("postgresql", "valkey")
        if not hosts:
            raise OperationError(
                "The postgresql and valkey groups are both empty", "Add hosts to at least one of these groups."
            )
        self._cluster, self._host, self._settings = cluster, hosts[0], hosts[0].settings
        self._settings.declared_objects.reject_conflicts()
        self.secrets_dir = self._settings.cluster_secrets_dir

    def build_applications(self, arguments):
        """Return the requested applications. Raises OperationError for an unknown name."""
        found = {entry["name"]: entry for entry in self._settings.cluster_applications}
        # A consumer has its own directory, because its user can read the changes of the whole database.
        for store in list_cdc_stores(
            {EVENT_STORES: self._settings.patroni_event_stores, JOURNALS: self._settings.patroni_akka}
        ):
            name = f"{store['name']}_cdc"
            stream = CdcSource(build_slot_name(store), f"{store['name']}_events", store["schema"])
            found[name] = {"name": name, "databases": [store["database"]], "stream": stream}
        if not found:
            raise OperationError(
                "The 'applications' variable is empty", "Define applications as described in docs/endpoints.md."
            )
        for name in arguments["names"]:
            if name not in found:
                near = difflib.get_close_matches(name, found, n=1)
                raise OperationError(
                    f"Unknown application {name}",
                    f"Choose from {', '.join(found)}." + (f" Did you mean {near[0]}?" if near else ""),
                )
        requested = arguments["names"] or list(found)
        return [self._build_application(found[name], arguments) for name in requested]

    def _build_application(self, entry, arguments):
        name = entry["name"]
        place = arguments["path"].replace("NAME", name) or os.path.join(arguments["dest"], name)
        return Application(
            name=name,
            language=entry.get("language") or "",
            directory=place.rstrip("/"),
            postgresql=self._build_postgresql_login(entry) if entry.get("databases") else None,
            valkey=self._build_valkey_login(name) if entry.get("valkey") else None,
            actors=self._build_akka_actor_system(name),
            stream=entry.get("stream"),
        )

    def _list_balancer_addresses(self):
        balancers = self._cluster.list_host_names("balancer")
        if not balancers:
            raise OperationError(
                "Applications connect through the load balancers, but the balancer group is empty",
                "Add a host to that group and run site.yml.",
            )
        vip = self._settings.cluster_vip
        return (vip,) if vip else tuple(self._settings.cluster_addresses[host] for host in balancers)

    def _build_postgresql_login(self, entry):
        name = entry["name"]
        stores = [store for store in self._settings.patroni_event_stores if store["name"] == name]
        # PgBouncer rejects users with the REPLICATION attribute.
        is_direct, settings = "stream" in entry, self._settings
        return PostgresqlLogin(
            hosts=self._list_balancer_addresses(),
            port=self._host.ports["haproxy_read_write" if is_direct else "pgbouncer"],
            user=name,
            password=self._read_password(settings.declared_objects.users, "postgresql_user_", name),
            databases=tuple(entry["databases"]),
            certificate=settings.patroni_client_certificates if is_direct else settings.pgbouncer_client_certificates,
            daemon={store["database"]: get_marten_daemon_pool(store) for store in stores},
        )

    def _build_valkey_login(self, name):
        nodes = [(node["address"], node["port"]) for node in self._cluster.list_valkey_nodes()]
        sentinels = []
        if self._host.has_valkey_replication:
            sentinels = [(address, self._host.ports["valkey_sentinel"]) for address, _port in nodes]
            nodes = [(address, self._host.ports["haproxy_valkey"]) for address in self._list_balancer_addresses()]
        return ValkeyLogin(
            sentinels=tuple(sentinels),
            name=self._settings.cluster_name,
            nodes=tuple(nodes),
            user=name,
            password=self._read_password(self._settings.declared_objects.valkey_users, "valkey_user_", name),
            certificate=self._settings.valkey_client_certificates,
        )

    def _build_akka_actor_system(self, name):
        journal = next((each for each in self._settings.patroni_akka if each["name"] == name), None)
        if journal is None:
            return None
        port = journal.get("port") or 4053
        return AkkaActorSystem(
            journal,
            tuple(f"{self._settings.cluster_addresses[host]}:{port}" for host in self._cluster.list_host_names(GROUP)),
        )

    def _read_password(self, users: list[User], prefix, name):
        """Return a user's password from the inventory, or the one generated by site.yml."""
        own = next((user.get("password") for user in users if user["name"] == name), None)
        if own:
            return own
        password = resolver.read_or_create_secret(self.secrets_dir, prefix + name, may_create=False)
        if VERIFIER.match(password):
            raise OperationError(
                f"The secret {prefix}{name} was restored by recover_secrets.yml and contains only a password hash",
                f"Import the password for {name} with secrets.yml, or generate a new one with rotate_passwords.yml.",
            )
        return password

    def read_certificates(self, application):
        """Return the application's certificate files. Raises OperationError if the CA, certificate or key is missing."""
        directory = secret_store.locate_tls_dir(self._settings.tls_provider, self._settings.tls_dir)
        found = {"ca.crt": read_file_if_exists(os.path.join(directory, "ca.crt"))}
        base = os.path.join(directory, "clients", application.name)
        found |= {name: read_file_if_exists(base + ending) for name, ending in CERTIFICATE_FILES.items()}
        missing = [name for name, content in found.items() if content is None]
        if missing:
            raise OperationError(
                f"Cannot find {', '.join(missing)} for {application.name} at {base}",
                "Run site.yml to issue the certificates, or provide the files yourself if tls_provider is set to 'own'.",
            )
        found |= {name: read_file_if_exists(base + ending) for name, ending in OTHER_FORMS.items()}
        return {name: content for name, content in found.items() if content is not None}


def list_application_logins(application):
    """Return an application's logins as endpoint_check arguments."""
    found = {"postgresql": [], "valkey": []}
    if application.postgresql:
        postgresql = application.postgresql
        login = {"port": postgresql.port, "user": postgresql.user, "password": postgresql.password}
        names = {
            name for database in postgresql.databases for name in application.list_connection_names(database)
        } | set(postgresql.daemon.values())
        found["postgresql"] = [
            {**login, "host": host, "database": name} for host in postgresql.hosts for name in sorted(names)
        ]
    if application.valkey:
        valkey = application.valkey
        login = {"user": valkey.user, "password": valkey.password}
        found["valkey"] = [{**login, "host": host, "port": port} for host, port in valkey.nodes + valkey.sentinels]
    return found


def reject_unmanaged_files(contents):
    """Raise OperationError if writing would overwrite unmanaged files, such as an application's own settings."""
    for directory in contents:
        there = [name for name in sorted(KNOWN_FILES) if os.path.lexists(os.path.join(directory, name))]
        first = read_file_if_exists(os.path.join(directory, MARKER_FILE)) or b""
        if there and client_config.NOTE.encode() not in first:
            raise OperationError(
                f"{directory} contains files that endpoints.yml did not generate: {', '.join(there)}",
                "Choose a different endpoints_dir, or move these files.",
            )


def write_endpoint_files(contents, check_mode):
    """Write changed files, delete obsolete ones, and return the affected paths."""
    changed = []
    for directory, files in contents.items():
        # Write the file with the ownership marker first so that an interrupted run can be repeated.
        for name in sorted(KNOWN_FILES | files.keys(), key=lambda name: (name != MARKER_FILE, name)):
            path = os.path.join(directory, name)
            found = read_file_if_exists(path)
            if found == files.get(name):
                continue
            changed.append(path)
            if check_mode:
                continue
            if name in files:
                write_file_atomically(path, files[name])
            else:
                os.unlink(path)
    return changed


MARKER_FILE = "environment"
KNOWN_FILES = {*client_config.FILES, "ca.crt", *CERTIFICATE_FILES, *OTHER_FORMS}
