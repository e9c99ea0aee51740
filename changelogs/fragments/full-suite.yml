---
bugfixes:
  - monitoring role - ``PostgreSQLFailedOver`` and ``PostgreSQLRestarted`` no longer fire when a planned switchover is scraped before its playbook.
  - update playbook - inventories without PostgreSQL hosts are accepted.
  - restore_logical playbook - the temporary user expires after 24 hours in every time zone of the controller.
  - haproxy role - a new balancer no longer takes the virtual IP for a moment, which reset client connections.
  - preflight - reject a new balancer while ``--limit`` excludes the others, which left two hosts holding the virtual IP.
  - upgrade_postgresql playbook - no longer leaves a temporary systemd preset behind, which the next ``site.yml`` reported as a change.
  - valkey_cluster, valkey_slots - after an outage, wait until no primary is flagged as failed, because its replica can still be elected.
  - valkey role - the timer that rebalances primaries is started again after a rolling upgrade, instead of by the next run.
  - >-
    valkey role, Kubernetes export - on Valkey 9 the ``replication`` user can write keys. Without that permission,
    atomic migration failed for every slot with keys, and ``auto`` fell back to moving them key by key.
minor_changes:
  - switchover playbook - clients wait less, because the pools resume and reconnect sooner after the promotion.
