---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Promote a PostgreSQL or Valkey replica
    description:
      - Clients that use transaction pooling are paused during the switchover and receive no errors.
      - Use --check to show which member would be promoted.
    options:
      switchover_engine:
        description: Whether to switch over PostgreSQL or Valkey. A Valkey switchover requires replication mode.
        type: str
        choices: [postgresql, valkey]
        default: postgresql
      switchover_candidate:
        description: Member to promote. If not set, a candidate is selected automatically.
        type: str
        default: ""
      switchover_other_zone:
        description: Whether the new leader must be in a different zone from the current leader.
        type: bool
        default: false
      switchover_maximum_lag:
        description: Maximum replication lag allowed for a candidate, in bytes.
        type: int
        default: 1048576
      switchover_candidate_timeout:
        description: Maximum number of seconds to wait for a candidate that is lagging or restarting.
        type: int
        default: 30
      switchover_lock_delay:
        description: Delay in seconds before applications can reacquire advisory locks, giving the previous lock holder time to stop. Set to 0 to disable.
        type: int
        default: 12
      switchover_pause_timeout:
        description: Maximum number of seconds to wait for active transactions to finish before aborting.
        type: int
        default: 5
      switchover_max_pause:
        description: Number of seconds after which paused pools are resumed automatically.
        type: int
        default: 15
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql, balancer], requires: [etcd quorum]}
variants:
  - {option: switchover_engine, value: valkey, needs: [[valkey]], hosts: {uses: [valkey]}}
advice: Run check.yml to verify the cluster's health.
