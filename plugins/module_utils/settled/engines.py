# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Patroni, etcd and pgBackRest as a look sees them, and what there is to ask of each engine.

Where a planner of this collection decides what a run does, a look asks it whether anything is left to do, and needs no seal for the answer.
So a failover that no run would take back changes nothing.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.etcd import access
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import Client as EtcdClient
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError, from_params
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import argument_spec as etcd_spec
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.cluster import judge
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.observe import read_access, read_cluster
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import (
    Expectation,
    parse_cluster,
    unmet,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.connection import (
    argument_spec as patroni_spec,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import Client as PatroniClient
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import repository
from ansible_collections.holdfast.persistence.plugins.module_utils.refusal import Refusal
from ansible_collections.holdfast.persistence.plugins.module_utils.running import Run
from ansible_collections.holdfast.persistence.plugins.module_utils.settled import postgresql, valkey
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.files import Digester
from ansible_collections.holdfast.persistence.plugins.module_utils.settled.seal import Look
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import argument_spec as valkey_spec
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.nodes import NODE_OPTIONS

Options = dict[str, Any]

# What there is to ask on a host, each part where the host has part in it. Connections are those of the modules of each engine.
ARGUMENTS: dict[str, Any] = {
    "postgresql": {
        "type": "dict",
        "options": {
            "socket": {"type": "path", "default": "/var/run/postgresql"},
            "port": {"type": "int", "default": 5432},
            # As the inventory declares them.
            "databases": {"type": "list", "elements": "dict", "required": True},
        },
    },
    "patroni": {
        "type": "dict",
        "options": patroni_spec(
            members={"type": "list", "elements": "str", "required": True},
            # Whether the inventory says that the cluster follows another one.
            follows={"type": "bool", "required": True},
        ),
    },
    "etcd": {
        "type": "dict",
        "options": {
            **etcd_spec(),
            "users": {"type": "list", "elements": "dict", "required": True},
            "absent_users": {"type": "list", "elements": "str", "required": True},
            "members": {"type": "list", "elements": "str", "required": True},
            # Names of rules of etcd_cluster_info that a run waits for.
            "rules": {"type": "list", "elements": "str", "required": True},
        },
    },
    "valkey": {
        "type": "dict",
        "options": {
            **valkey_spec(),
            "ports": {"type": "list", "elements": "int", "required": True},
            "socket": {"type": "path", "default": "/run/valkey-{port}/valkey.sock"},
            "run_dir": {"type": "path", "default": "/run/holdfast/valkey"},
        },
    },
    "valkey_cluster": {
        "type": "dict",
        "options": {
            **valkey_spec(),
            "nodes": {"type": "list", "elements": "dict", "required": True, "options": NODE_OPTIONS},
            "replicas": {"type": "int", "required": True},
        },
    },
    "pgbackrest": {
        "type": "dict",
        "options": {
            "stanza": {"type": "str", "required": True},
            "repositories": {"type": "list", "elements": "int", "required": True},
        },
    },
}


def look(digest: Digester, run: Run, asked: Mapping[str, Options | None]) -> Iterator[Look]:
    """Yield what each engine of the host tells. Parameters: asked, as ARGUMENTS have it."""
    if options := asked["postgresql"]:
        yield postgresql.look(digest, options["socket"], options["port"], options["databases"])
    if options := asked["patroni"]:
        yield patroni(digest, options)
    if options := asked["etcd"]:
        yield etcd(options)
    if options := asked["valkey"]:
        yield valkey.servers(digest, options)
    if options := asked["valkey_cluster"]:
        yield valkey.cluster(digest, options)
    if options := asked["pgbackrest"]:
        yield pgbackrest(run, options)


def patroni(digest: Digester, options: Options) -> Look:
    """Return the dynamic configuration, and what keeps the cluster from being well.

    Parameters: options, as ARGUMENTS have them, in this function and those below.
    """
    try:
        client = PatroniClient(options["url"], options["ca_cert"], options["client_cert"], options["timeout"])
        config, cluster = client.get("/config"), parse_cluster(client.get("/cluster"))
    except (PatroniError, Refusal) as error:
        return Look(open=(str(error),))
    seen = {name: digest(json.dumps(value, sort_keys=True)) for name, value in config.items()}
    waiting = (f"PostgreSQL of {member.name} waits for a restart" for member in cluster.pending_restart)
    left = (*unmet(cluster, Expectation(members=tuple(options["members"]))), *waiting)
    if cluster.is_standby != options["follows"]:
        left = (*left, "the inventory and the cluster differ about which site leads (patroni_standby_cluster)")
    return Look({"Patroni's configuration": seen}, left)


def etcd(options: Options) -> Look:
    """Return what is to be done about etcd's users, rights and members."""
    root, absent = options["password"], options["absent_users"]
    try:
        client = EtcdClient(from_params(options))
        users = access.wished_users(options["users"])
        steps = access.plan(root, users, read_access(client, users, root, absent), absent)
        findings = judge(read_cluster(client, has_user=True), declared=options["members"])
    except EtcdError as error:
        return Look(open=(f"etcd: {error}",))
    ill = (f"etcd: {each.where}: {each.found}" for each in findings if each.rule in options["rules"])
    return Look(open=(*(f"etcd: {step.text}" for step in steps), *ill))


def pgbackrest(run: Run, options: Options) -> Look:
    """Return which of this host's repositories lack the stanza, or can't be used."""
    words = ("--log-level-console=off", "--output=json", "info")
    code, text = run(
        "runuser", "--user", "postgres", "--", "pgbackrest", f"--stanza={options['stanza']}", *words, check=False
    )
    if code:
        return Look(open=(f"pgBackRest can't look into its repositories: {' '.join(text.split())}",))
    try:
        found = repository.parse(text, options["stanza"])
    except Refusal as error:
        return Look(open=(str(error),))
    missing = (f"repository {number} has no stanza" for number in found.missing if number in options["repositories"])
    return Look(open=(*missing, *(f"repository {number}: {said}" for number, said in found.broken.items())))
