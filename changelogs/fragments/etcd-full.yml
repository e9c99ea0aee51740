---
major_changes:
  - reclaim_etcd - new playbook that gives an etcd at its quota its room back in the only order that lasts, compact, defragment every
    member, disarm last, without touching Patroni.
  - etcd_space - new module for that, which proves it by a write and may be killed anywhere.
minor_changes:
  - update, switchover, restore_postgresql, demote_cluster, promote_cluster, adopt, remove_node, rotate_passwords - refuse beside an alarm of
    etcd, before anything changes, as a Patroni that is restarted then stays without a leader.
  - check - says that no failover is possible while etcd has the alarm NOSPACE, and to leave Patroni alone.
