---
major_changes:
  - update.yml - packages and waiting restarts of every tier, a node at a time, replicas first, without a client error. PostgreSQL's primary
    hands over with paused pools; PgBouncer's old process serves its clients until they leave.
  - remove_node.yml, replace_node.yml - for every tier; what would break etcd's quorum or PostgreSQL's synchronous rule is refused before anything changes.
  - etcd - a member that is new to a running cluster, or lost its data, joins as a learner and is promoted.
minor_changes:
  - etcd_member - a new module that lets a member join, vote in or leave an etcd cluster.
  - patroni_member - a new module that restarts, reloads, rebuilds or tags a Patroni member, and pauses Patroni.
  - package_status - a new module that tells which packages would be upgraded and which services run an old program.
  - patroni_restart_order - a new filter that orders the steps of a rolling update.
  - pgbouncer - the service runs through a program of its own, so that a new process can take over (``so_reuseport``); ``pgbouncer_drain`` bounds how long
    the old one stays. This version restarts PgBouncer once.
  - pgbouncer_pool - refuses to pause while an older process still serves clients.
  - cluster - ``cluster_groups`` tells the groups without a host that is being removed.
