---
major_changes:
  - >-
    valkey role - ``valkey_mode: replication`` runs one primary with replicas and Sentinel behind one address, for Celery, RQ, Sidekiq and
    BullMQ. ``switchover.yml -e switchover_engine=valkey`` moves the primary without losing writes.
minor_changes:
  - valkey role - the default ACL of applications allows ``ROLE``.
  - destroy playbook - ``destroy_scope=valkey`` deletes only Valkey.
breaking_changes:
  - valkey role - the user and application names ``sentinel`` and ``sentinel_check`` are reserved.
