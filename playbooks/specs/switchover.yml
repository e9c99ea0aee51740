---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Promote a PostgreSQL or Valkey replica
    description:
      - Clients behind PgBouncer wait for it and see no error.
      - With --check it only says who would lead.
    options:
      switchover_engine:
        description: The engine to switch over. Valkey must run in replication mode.
        type: str
        choices: [postgresql, valkey]
        default: postgresql
      switchover_candidate:
        description: The member to lead; chosen if not given.
        type: str
        default: ""
      switchover_other_zone:
        description: The new leader has to be in another zone than the old one.
        type: bool
        default: false
      switchover_maximum_lag:
        description: How far behind a candidate may be, in bytes.
        type: int
        default: 1048576
      switchover_patience:
        description: For how many seconds a candidate is awaited that lags or is coming back.
        type: int
        default: 30
      switchover_lock_delay:
        description: For how many seconds nobody gets the advisory locks by which daemons lead; 0 for no delay.
        type: int
        default: 12
      switchover_pause_timeout:
        description: How many seconds transactions may last before the attempt is given up.
        type: int
        default: 5
      switchover_hold:
        description: After how many seconds pools resume whatever happens.
        type: int
        default: 15
renamed: {switchover_ignored_balancers: cluster_hosts_down}
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql, balancer], requires: [etcd quorum]}
variants:
  - {option: switchover_engine, value: valkey, needs: [[valkey]], hosts: {uses: [valkey]}}
