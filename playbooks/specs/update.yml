---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Perform a rolling update
    description:
      - Upgrades packages and restarts services as needed. Updates one component and one member at a time, starting with the replicas.
      - Stops at the first unhealthy member.
      - Rerun the playbook to resume the update. To update a single component, select it with --tags (etcd, patroni,
        pgbackrest, balancer or valkey).
    options:
      update_packages:
        description: Whether to upgrade packages. If false, only pending restarts are performed.
        type: bool
        default: true
      update_reboot:
        description: Set to C(auto) to run reboot.yml after the update on hosts that require a reboot.
        type: str
        choices: [never, auto]
        default: never
includes: [reboot, switchover]
tags: [balancer, etcd, patroni, pgbackrest, valkey]
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [etcd, postgresql, balancer, valkey, backup], requires: [etcd, postgresql, balancer, valkey, backup]}
validation: {written_prefixes: [""]}
advice: Run check.yml to verify the cluster's health.
