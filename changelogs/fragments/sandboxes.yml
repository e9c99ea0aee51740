---
minor_changes:
  - Units of etcd, PgBouncer, pgBackRest, HAProxy, keepalived, the backup jobs and all own programs run in sandboxes of systemd; docs/security.md has a table
    that the lab's tests hold.
  - >-
    host - new ``host_internal_ports`` closes the ports between the services to strangers: by default on new clusters, on standing ones with ``closed``.
    New rules of the firewall are taken back unless a second connection works.
  - haproxy - keepalived takes adverts only from the declared balancers.
  - >-
    patroni - new ``patroni_temp_file_limit``, ``patroni_idle_in_transaction_timeout``, ``patroni_authentication_timeout``, ``patroni_reserved_connections``;
    ``connection_limit`` of users and databases, ``long_sessions`` of users.
  - pgbouncer - new ``pgbouncer_max_user_client_connections``.
  - haproxy - new ``haproxy_source_max_connections``; a busy port no longer fails the check that holds the virtual address.
  - valkey - new ``valkey_client_memory``.
  - preflight - new rules ``backup_unlocked`` (a warning) and ``backup_plain_http``.
breaking_changes:
  - >-
    patroni - sessions that hold a transaction open and idle for 10 minutes are ended, and a session's temporary files may take 20 GB. Declare
    ``long_sessions: true`` for users whose daemons lead by an open transaction before the upgrade.
  - >-
    valkey - the default of ``valkey_user_rules`` no longer lets applications delete or end functions and scripts
    (FUNCTION FLUSH, DELETE, RESTORE, KILL; SCRIPT FLUSH, KILL).
  - >-
    backup - copies off site are encrypted by default, with the secret ``offsite_NAME``. Copies that were made in the clear stay in the store, but are not
    listed or pruned any more; ``encrypt: false`` keeps a place as it was.
  - patroni - the command of ``patroni_fencing_command`` runs in a sandbox; see docs/fencing.md.
