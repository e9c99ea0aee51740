# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The grammars of playbook variables and secret files. Those of role variables are in model/settings.py. No I/O."""

from __future__ import annotations

from dataclasses import replace

from . import definitions as g
from .definitions import allow_empty
from .matching import FreeFormMapping, Grammar, Syntax

PASSWORDS = {
    "patroni": g.HTTP_PASSWORD,
    **{f"postgresql_{user}": g.BOOTSTRAP_PASSWORD for user in ("superuser", "replication", "rewind")},
    **dict.fromkeys(("etcd_root", "etcd_patroni"), g.ETCD_SYSTEM_PASSWORD),
    **dict.fromkeys(("postgresql_dump", "pgbouncer", "pgbouncer_console"), g.SYSTEM_PASSWORD),
    **{f"valkey_{user}": g.SYSTEM_PASSWORD for user in ("admin", "replication", "backup", "monitor", "watcher")},
}
_QUERIES = [{"database": g.IDENTIFIER, "query": g.TEXT}]
OBJECT_STORE = {
    "bucket": g.WORD,
    "container": g.WORD,
    "account": g.WORD,
    "region": g.WORD,
    "endpoint": g.ENDPOINT,
    "ca_file": g.QUOTED_PATH,
    "key": g.PASSPHRASE,
    "key_secret": g.PASSPHRASE,
    "user": g.WORD,
    "private_key": g.TEXT,
    "known_hosts": g.TEXT,
}
REPOSITORY = {
    **OBJECT_STORE,
    "path": g.QUOTED_PATH,
    "passphrase": allow_empty(g.PASSPHRASE),
    "options": g.PGBACKREST_OPTIONS,
}


_CONFIRMATIONS = (
    "adopt", "demote", "destroy", "drill", "expire", "import", "new_cluster", "no_rollback", "promote", "recover_secrets", "restore",
    "retire", "revoke", "secrets", "upgrade",
)  # fmt: skip
_SQL_NAMES = (
    "akka_azure_migrate_database", "akka_azure_migrate_schema", "akka_azure_migrate_snapshot_schema", "akka_export_database",
    "akka_export_schema", "akka_export_snapshot_schema", "akka_import_database", "akka_import_schema", "akka_import_snapshot_schema",
    "events_export_database", "events_export_schema", "events_import_database", "events_import_schema", "find_changes_database",
    "import_database", "reconnect_pools_database", "restore_database", "restore_into",
)  # fmt: skip
_CONTROLLER_PATHS = (
    "akka_azure_migrate_dir", "akka_import_identity", "endpoints_dir", "events_import_identity", "kubernetes_dir",
    "report_file", "secrets_export_dir", "secrets_import", "secrets_new_passphrase_file",
)  # fmt: skip

# Playbook variables, which the playbook's contract validates unless they have their default.
OPTIONS: dict[str, Syntax] = {
    **{f"confirm_{name}": g.LINE for name in _CONFIRMATIONS},
    **dict.fromkeys(_SQL_NAMES, g.IDENTIFIER),
    "secrets_export": [g.LINE],
    # These are only opened, and never passed to a shell.
    **dict.fromkeys(_CONTROLLER_PATHS, g.LINE),
    **dict.fromkeys(("remove_node_host", "replace_node_host", "switchover_candidate"), g.LINE),
    **dict.fromkeys(("restore_probes", "upgrade_probes"), _QUERIES),
    **{
        f"kubernetes_{one}_{size}": g.QUANTITY
        for one in ("postgresql", "valkey")
        for size in ("cpu", "memory", "storage")
    },
    **dict.fromkeys(("kubernetes_image", "kubernetes_postgresql_image", "kubernetes_valkey_image"), g.IMAGE),
    **dict.fromkeys(("find_changes_since", "find_changes_table", "find_changes_until", "restore_since"), g.LINE),
    "adopt_accept": [g.WORD],
    "adopt_name": g.WORD,
    "akka_azure_migrate_account": g.WORD,
    "akka_azure_migrate_connection_string": g.PASSPHRASE,
    "akka_azure_migrate_container": g.WORD,
    "akka_azure_migrate_offsets": FreeFormMapping(g.LINE, g.NUMBER),
    "akka_azure_migrate_snapshots_dir": g.LINE,
    "akka_azure_migrate_table": g.WORD,
    "akka_export_archive": g.ARCHIVE,
    "akka_export_recipients": [g.RECIPIENT],
    "akka_import_archive": g.WORD,
    "clone_source": {**REPOSITORY, "cluster_name": g.CLUSTER},
    "clone_sql": [{**_QUERIES[0], "role": allow_empty(g.IDENTIFIER)}],
    "endpoints_applications": [g.LINE],
    "endpoints_path": replace(g.TOKEN, secret=False),
    "events_export_archive": g.ARCHIVE,
    "events_export_extra_tables": [g.LINE],
    "events_export_recipients": [g.RECIPIENT],
    "events_export_since": g.LINE,
    "events_export_tenants": [g.LINE],
    "events_export_types": [g.LINE],
    "events_export_until": g.LINE,
    "events_import_accept_locks": [g.NUMBER],
    "events_import_archive": g.WORD,
    "import_reverse_host": g.HOST,
    "import_roles": FreeFormMapping(g.IDENTIFIER, g.IDENTIFIER),
    "import_source": g.PASSPHRASE,
    "import_source_ca": g.TEXT,
    "init_cluster_name": g.CLUSTER,
    "init_hosts": [g.LINE],
    "init_virtual_ip": g.ADDRESS,
    "kubernetes_backup_repository": g.STORAGE,
    "kubernetes_backup_retention": Grammar("days, weeks or months, such as 30d", r"[1-9][0-9]*[dwm]"),
    "kubernetes_backup_schedule": Grammar(
        "a cron expression with six fields, or a descriptor such as @daily", r"\S+( +\S+){5}|@.+"
    ),
    "kubernetes_domain": g.HOST,
    "kubernetes_namespace": g.WORD,
    "kubernetes_storage_class": g.WORD,
    "kubernetes_valkey_backup_schedule": allow_empty(
        Grammar("a cron expression with five fields, or a descriptor such as @daily", r"\S+( +\S+){4}|@.+")
    ),
    "kubernetes_valkey_backup_storage": g.QUANTITY,
    "restore_label": g.WORD,
    "restore_repository_paths": FreeFormMapping(g.STORAGE, allow_empty(g.LINE)),
    "restore_repository_time": g.LINE,
    "restore_tables": [g.LINE],
    "restore_target": g.LINE,
    "rotate_passwords_users": [g.ROLE],
    "upgrade_to": g.WORD,
}


def select_secret_grammar(name: str) -> Grammar:
    """Return the grammar for a file in the secret store. recover_secrets.yml restores only a hash for application users."""
    if name.startswith(("postgresql_user_", "valkey_user_")):
        return g.USER_PASSWORD
    if name.startswith(("pgbackrest_", "offsite_")):
        return g.PASSPHRASE
    return PASSWORDS.get(name, g.SYSTEM_PASSWORD)
