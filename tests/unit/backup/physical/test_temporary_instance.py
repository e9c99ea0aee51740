# SPDX-License-Identifier: Apache-2.0
"""A temporary server of a physical backup: its configuration."""

from __future__ import annotations

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.physical import temporary_instance


def test_restore_to_a_separate_instance_inherits_only_repository_settings():
    text = """# Written by Ansible
[global]
log-level-console=warn
lock-path=/var/spool/pgbackrest/lock
spool-path=/var/spool/pgbackrest
archive-async=y
backup-standby=prefer
tls-server-address=198.18.0.14
tls-server-auth=pgbackrest-node1=lab
# main
repo1-path=/var/lib/pgbackrest
repo1-cipher-pass=secret

[global:archive-get]
io-timeout=10

[lab]
pg1-host=198.18.0.11
pg1-path=/var/lib/postgresql/17/lab
"""
    found = temporary_instance.render_pgbackrest_config(text, "lab", "/scratch/data", "/scratch")
    assert "repo1-cipher-pass=secret" in found and "pg1-path=/scratch/data" in found
    assert not [
        word for word in ("tls-server", "pg1-host", "archive-async", "/var/spool", "io-timeout") if word in found
    ]


def test_server_has_the_limits_of_the_server_that_wrote_the_wal(monkeypatch):
    names = ("max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_xacts", "max_locks_per_xact")
    control, files = "".join(f"{name} setting:   {number}\n" for number, name in enumerate(names)), {}
    monkeypatch.setattr(temporary_instance, "run_program", lambda _command, user: control)
    monkeypatch.setattr(temporary_instance, "_write_file_as_postgres", files.__setitem__)
    temporary_instance._write_server_config(temporary_instance.TemporaryInstance("/scratch", 5433, "/nowhere/bin"))
    assert {
        "port = 5433",
        "max_connections = 0",
        "max_worker_processes = 1",
        "max_wal_senders = 2",
        "max_prepared_transactions = 3",
        "max_locks_per_transaction = 4",
    } <= set(files["/scratch/postgresql.conf"].splitlines())
