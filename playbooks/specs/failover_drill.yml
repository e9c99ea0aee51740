---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Inject faults and measure the downtime and the lost writes
    description:
      - The faults are real, and interrupt your applications. Use --check to list them.
    options:
      confirm_drill:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      failover_drill_faults:
        description: Faults to inject, in order. By default, all faults that apply to the inventory are injected, except hard_reset.
        type: list
        elements: str
        choices: [killed_postgresql, isolated_primary, lost_load_balancer, killed_valkey_primary, hard_reset]
        default: []
      failover_drill_max_downtime:
        description: Maximum number of seconds without an acknowledged write, on any route. A fault is undone 30 seconds after this limit.
        type: int
        default: 60
      failover_drill_max_lost_commits:
        description: Maximum number of acknowledged PostgreSQL commits that a fault may lose. Raise it only for asynchronous replication.
        type: int
        default: 0
      failover_drill_max_lost_valkey_writes:
        description: Maximum number of acknowledged Valkey writes that a fault may lose. Each shard receives up to 10 per second and route.
        type: int
        default: 10
needs: [[postgresql, valkey]]
hosts: {uses: [etcd, postgresql, balancer, valkey], requires: [etcd, postgresql, balancer, valkey]}
advice: Run check.yml to verify the cluster's health.
