---
major_changes:
  - Every playbook honors ``cluster_hosts_down``. It leaves these hosts out, or stops at once with the reason (docs/hosts_down.md).
breaking_changes:
  - switchover - ``cluster_hosts_down`` replaces ``switchover_ignored_balancers``.
  - Playbooks that change hosts stop if one of them is unreachable and not listed, or belongs to a cluster of another name.
  - Updates, upgrades, rotations and other operations on the whole cluster reject ``--limit``.
bugfixes:
  - patroni - a backup host that is down no longer blocks a failover or switchover for minutes.
  - Backups no longer wait for a PostgreSQL host that is down.
  - rotate_certificates, check - hosts in the group ``application`` no longer cause a failure.
  - remove_node - ``remove_node_dead`` no longer connects to the lost host.
