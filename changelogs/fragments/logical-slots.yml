---
major_changes:
  - patroni role - ``patroni_logical_slots`` declares logical replication slots that survive a failover. Checks and alerts cover them.
minor_changes:
  - endpoints playbook - writes Debezium's settings for each event store with change data capture.
  - switchover playbook - disconnects the consumers of declared slots instead of waiting for them.
breaking_changes:
  - patroni role - ``cdc`` creates the slot and client certificate ``NAME_cdc``. Move the consumer to that slot, because an unused slot retains WAL.
  - patroni_config module - ``purge`` no longer removes logical slots. Set a slot to null to remove it.
