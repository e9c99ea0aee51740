# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Generate manifests for a CloudNativePG cluster and for migration from the existing hosts. No I/O."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

from ...module_utils.errors import OperationError
from ..model.balancer import build_session_reset_settings
from ..model.cluster import include_if
from . import backup, parameters
from .deployment import (
    KubernetesTarget,
    Manifest,
    PostgresqlSpec,
    build_manifest,
    build_object_name,
    build_secret,
    parse_mebibytes,
)

API = "postgresql.cnpg.io/v1"
MACHINES = "machines"
STREAMING = "streaming_replica"
# Source: IsRoleReserved in pkg/postgres/roles.go of CloudNativePG 1.30.
RESERVED = re.compile(r"^(postgres|streaming_replica|cnpg_.*|pg_.*)$")
FLAGS = ("LOGIN", "SUPERUSER", "CREATEDB", "CREATEROLE", "REPLICATION", "BYPASSRLS", "INHERIT")
TIMESTAMP = re.compile(r"^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}(Z|[+-]\d{2}:\d{2})$")


def build_manifests(deployment: KubernetesTarget) -> list[Manifest]:
    """Return all PostgreSQL manifests except the TLS Secrets. Raises OperationError."""
    postgresql = deployment.postgresql
    if postgresql is None:
        return []
    _validate_operator_support(deployment, postgresql)
    users = [user for user in postgresql.users if not RESERVED.match(user["name"])]
    replication = build_secret(deployment, f"{deployment.name}-machines", {"password": postgresql.replication_password})
    return [
        *(_build_password_secret(deployment, user["name"], user["password"]) for user in users),
        *include_if(deployment.options["kubernetes_bootstrap"] == "replica", replication),
        *backup.build_manifests(deployment, postgresql),
        build_manifest(
            API, "Cluster", deployment, deployment.name, spec=_build_cluster_spec(deployment, postgresql, users)
        ),
        *(_build_database_manifest(deployment, database) for database in postgresql.databases),
        *(_build_pooler(deployment, postgresql, kind) for kind in ("rw", "ro")),
    ]


def build_user_secret_name(deployment: KubernetesTarget, user: str) -> str:
    """Return the name of the Secret with a user's password."""
    return build_object_name(deployment.name, "user", user)


def _validate_operator_support(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> None:
    """Raise OperationError for configuration that CloudNativePG would reject or silently ignore."""
    names = Counter(build_object_name(item["name"]) for item in postgresql.databases)
    twice = [item["name"] for item in postgresql.databases if names[build_object_name(item["name"])] > 1]
    if twice:
        raise OperationError(
            f"The patroni_databases entries {', '.join(twice)} map to the same Kubernetes name",
            "Rename one of them.",
        )
    ownerless = [database["name"] for database in postgresql.databases if not database.get("owner")]
    if ownerless:
        raise OperationError(
            f"patroni_databases declares {', '.join(ownerless)} without an owner, but CloudNativePG requires one",
            "Set an owner for each database.",
        )
    users = {user["name"]: user for user in postgresql.users}
    undeclared_owners = sorted({d["owner"] for d in postgresql.databases} - users.keys())
    if undeclared_owners:
        raise OperationError(
            f"Database owners are missing from patroni_users: {', '.join(undeclared_owners)}", "Declare these users."
        )
    if (mode := postgresql.settings.pgbouncer_pool_mode) not in ("session", "transaction"):
        raise OperationError(f"pgbouncer_pool_mode is {mode}. On Kubernetes, use session or transaction.")
    if deployment.options["kubernetes_bootstrap"] == "import":
        _validate_import_bootstrap(postgresql)
    elif deployment.options["kubernetes_bootstrap"] == "replica":
        _validate_replica_bootstrap(postgresql, users)


def _validate_import_bootstrap(postgresql: PostgresqlSpec) -> None:
    if len(postgresql.databases) != 1:
        raise OperationError(
            f"kubernetes_bootstrap=import requires exactly one database, but patroni_databases lists {len(postgresql.databases)}",
            "Use kubernetes_bootstrap=replica to migrate all databases.",
        )
    if not postgresql.settings.patroni_application_networks:
        raise OperationError(
            "kubernetes_bootstrap is import, but patroni_application_networks is empty, so connections from Kubernetes would be refused",
            "Add the Kubernetes node networks to that variable and run site.yml.",
        )


def _validate_replica_bootstrap(postgresql: PostgresqlSpec, users: Mapping[str, Any]) -> None:
    if not postgresql.settings.patroni_replication_networks:
        raise OperationError(
            "kubernetes_bootstrap is replica, but patroni_replication_networks is empty, so connections from Kubernetes would be refused",
            "Add the Kubernetes node networks to that variable and run site.yml.",
        )
    flags = [flag.upper() for flag in users.get(STREAMING, {}).get("flags") or ()]
    if not {"LOGIN", "REPLICATION"} <= set(flags):
        raise OperationError(
            f"kubernetes_bootstrap is replica, but patroni_users has no {STREAMING} user with LOGIN and REPLICATION."
            " CloudNativePG uses this user for replication, so it must exist in the source cluster",
            f"Add {{name: {STREAMING}, flags: [LOGIN, REPLICATION]}} to patroni_users and run site.yml.",
        )


def _build_cluster_spec(
    deployment: KubernetesTarget, postgresql: PostgresqlSpec, users: list[Mapping[str, Any]]
) -> dict[str, Any]:
    options = deployment.options
    memory = options["kubernetes_postgresql_memory"]
    connections = int(postgresql.parameters.get("max_connections", 200))
    sized = parameters.compute_memory_parameters(parse_mebibytes("kubernetes_postgresql_memory", memory), connections)
    declared, libraries, _left = parameters.split_postgresql_parameters({**sized, **postgresql.parameters})
    parse_mebibytes("kubernetes_postgresql_storage", options["kubernetes_postgresql_storage"])
    storage = {"size": options["kubernetes_postgresql_storage"]}
    if options["kubernetes_storage_class"]:
        storage["storageClass"] = options["kubernetes_storage_class"]
    spec: dict[str, Any] = {
        "instances": len(postgresql.hosts),
        **_select_image(deployment, postgresql),
        "storage": storage,
        "resources": {
            "requests": {"cpu": options["kubernetes_postgresql_cpu"], "memory": memory},
            "limits": {"memory": memory},
        },
        "affinity": {
            "enablePodAntiAffinity": True,
            "topologyKey": "kubernetes.io/hostname",
            "podAntiAffinityType": options["kubernetes_spread"],
        },
        "postgresql": {
            "parameters": declared,
            **({"shared_preload_libraries": libraries} if libraries else {}),
            **_build_synchronous_settings(postgresql),
            # CloudNativePG's final default rule allows connections without TLS.
            "pg_hba": ["hostnossl all all all reject"],
        },
        "managed": {"roles": [_build_managed_role(deployment, user) for user in users]},
        "bootstrap": _build_bootstrap_spec(deployment, postgresql),
        "enableSuperuserAccess": False,
        "primaryUpdateMethod": "switchover",
        "monitoring": {"enablePodMonitor": options["kubernetes_pod_monitor"]},
    }
    if options["kubernetes_bootstrap"] != "new":
        spec["externalClusters"] = [_build_external_cluster(deployment, postgresql)]
    if options["kubernetes_bootstrap"] == "replica":
        spec["replica"] = {"enabled": not options["kubernetes_promoted"], "source": MACHINES}
    if backup.select_repository(deployment, postgresql) is not None:
        store = {"barmanObjectName": f"{deployment.name}-backup"}
        spec["plugins"] = [{"name": backup.PLUGIN, "isWALArchiver": True, "parameters": store}]
    return spec


def _select_image(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> dict[str, Any]:
    """Select an image with the source hosts' Debian release, so that glibc collations match and indexes remain valid."""
    if deployment.options["kubernetes_postgresql_image"]:
        return {"imageName": deployment.options["kubernetes_postgresql_image"]}
    catalog = "postgresql-standard-" + deployment.options["kubernetes_release"]
    reference = {
        "apiGroup": "postgresql.cnpg.io",
        "kind": "ClusterImageCatalog",
        "name": catalog,
        "major": postgresql.major,
    }
    return {"imageCatalogRef": reference}


def _build_synchronous_settings(postgresql: PostgresqlSpec) -> dict[str, Any]:
    standbys = len(postgresql.hosts) - 1
    if postgresql.settings.patroni_synchronous_mode == "asynchronous" or standbys < 1:
        return {}
    quorum = postgresql.settings.patroni_synchronous_mode == "quorum"
    desired: dict[str, Any] = {
        "method": "any" if quorum else "first",
        "number": min(postgresql.settings.patroni_synchronous_node_count, standbys),
        "dataDurability": "required" if postgresql.settings.patroni_synchronous_mode_strict else "preferred",
    }
    if quorum and standbys > 1:
        # Otherwise the operator promotes from its last observed state, and may choose a standby that is missing commits.
        desired["failoverQuorum"] = True
    return {"synchronous": desired}


def _build_managed_role(deployment: KubernetesTarget, user: Mapping[str, Any]) -> dict[str, Any]:
    role: dict[str, Any] = {
        "name": user["name"],
        "ensure": "present",
        "login": True,
        "passwordSecret": {"name": build_user_secret_name(deployment, user["name"])},
    }
    for flag in user.get("flags") or ():
        word = flag.upper()
        positive = word if word in FLAGS else word.removeprefix("NO")
        if positive not in FLAGS:
            raise OperationError(
                f"patroni_users: {user['name']} has the flag {flag}. "
                f"On Kubernetes, choose from {', '.join(FLAGS)}, optionally prefixed with NO."
            )
        role[positive.lower()] = word == positive
    if user.get("member_of"):
        role["inRoles"] = list(user["member_of"])
    if user.get("expires"):
        if not TIMESTAMP.match(str(user["expires"])):
            raise OperationError(
                f"patroni_users: {user['name']} has expires={user['expires']}, but Kubernetes needs a timestamp like 2027-01-31T00:00:00Z."
            )
        role["validUntil"] = str(user["expires"])
    return role


def _build_bootstrap_spec(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> dict[str, Any]:
    if deployment.options["kubernetes_bootstrap"] == "replica":
        return {"pg_basebackup": {"source": MACHINES}}
    initdb: dict[str, Any] = {"encoding": "UTF8", "locale": "C.UTF-8", "dataChecksums": True}
    if postgresql.databases:
        first = postgresql.databases[0]
        owner = {"name": build_user_secret_name(deployment, first["owner"])}
        initdb.update(database=first["name"], owner=first["owner"], secret=owner)
        if deployment.options["kubernetes_bootstrap"] == "import":
            initdb["import"] = {
                "type": "microservice",
                "databases": [first["name"]],
                "source": {"externalCluster": MACHINES},
            }
    return {"initdb": initdb}


def _build_external_cluster(deployment: KubernetesTarget, postgresql: PostgresqlSpec) -> dict[str, Any]:
    """Return the connection settings for the source cluster's current primary, using mTLS and a password."""
    if deployment.options["kubernetes_bootstrap"] == "import":
        first = postgresql.databases[0]
        login = {"user": first["owner"], "dbname": first["name"]}
        password = {"name": build_user_secret_name(deployment, first["owner"]), "key": "password"}
    else:
        login = {"user": "replicator", "dbname": "postgres"}
        password = {"name": f"{deployment.name}-machines", "key": "password"}
    certificates = f"{deployment.name}-machines-tls"
    return {
        "name": MACHINES,
        "connectionParameters": {
            "host": ",".join(postgresql.hosts),
            "port": ",".join([str(postgresql.settings.ports["postgresql"])] * len(postgresql.hosts)),
            "target_session_attrs": "read-write",
            "sslmode": "verify-full",
            **login,
        },
        "password": password,
        "sslRootCert": {"name": certificates, "key": "ca.crt"},
        "sslCert": {"name": certificates, "key": "tls.crt"},
        "sslKey": {"name": certificates, "key": "tls.key"},
    }


def _build_password_secret(deployment: KubernetesTarget, user: str, password: str) -> Manifest:
    login = {"username": user, "password": password}
    return build_secret(deployment, build_user_secret_name(deployment, user), login, "kubernetes.io/basic-auth")


def _build_database_manifest(deployment: KubernetesTarget, database: Mapping[str, Any]) -> Manifest:
    """Return a Database resource, which also adopts an existing bootstrapped or migrated database."""
    spec: dict[str, Any] = {
        "cluster": {"name": deployment.name},
        "name": database["name"],
        "owner": database["owner"],
        "databaseReclaimPolicy": "retain",
    }
    if database.get("extensions"):
        spec["extensions"] = [{"name": name, "ensure": "present"} for name in database["extensions"]]
    owners = dict.fromkeys(database.get("schemas") or (), database["owner"])
    owners |= {each["schema"]: each.get("owner") or database["owner"] for each in database.get("access") or ()}
    if owners:
        spec["schemas"] = [{"name": name, "owner": owner, "ensure": "present"} for name, owner in owners.items()]
    return build_manifest(API, "Database", deployment, build_object_name(deployment.name, database["name"]), spec=spec)


def _build_pooler(deployment: KubernetesTarget, postgresql: PostgresqlSpec, kind: str) -> Manifest:
    settings = postgresql.settings
    limits = {
        "max_client_conn": settings.pgbouncer_max_client_connections,
        "default_pool_size": settings.pgbouncer_default_pool_size,
        "min_pool_size": settings.pgbouncer_min_pool_size,
        "reserve_pool_size": settings.pgbouncer_reserve_pool_size,
        "max_db_connections": settings.pgbouncer_max_database_connections,
        "max_user_connections": settings.pgbouncer_max_user_connections,
        "max_prepared_statements": settings.pgbouncer_max_prepared_statements,
        "query_wait_timeout": settings.pgbouncer_query_wait_timeout,
        "server_lifetime": settings.pgbouncer_server_lifetime,
        "server_idle_timeout": settings.pgbouncer_server_idle_timeout,
    }
    pools = {name: str(value) for name, value in limits.items()}
    pools |= build_session_reset_settings(settings.pgbouncer_pool_mode, settings.pgbouncer_isolation)
    spec = {
        "cluster": {"name": deployment.name},
        "type": kind,
        "instances": 2,
        "pgbouncer": {"poolMode": settings.pgbouncer_pool_mode, "parameters": pools},
    }
    return build_manifest(API, "Pooler", deployment, f"{deployment.name}-pool-{kind}", spec=spec)
