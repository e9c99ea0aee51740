---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Update packages, replicas first
    description:
      - Packages to their newest versions and settings that wait for a restart, tier by tier, one member at a time.
      - Stops at the first unhealthy member; run it again to continue. --tags etcd, patroni, pgbackrest, balancer or valkey for one tier.
    options:
      update_packages:
        description: Whether packages are upgraded; false only restarts what waits for a restart.
        type: bool
        default: true
      update_reboot:
        description: With auto, the hosts that need a reboot are rebooted afterward, as by reboot.yml.
        type: str
        choices: [never, auto]
        default: never
# Playbooks that this one runs, whose variables it takes as well.
includes: [reboot, switchover]
# What --tags may name.
tags: [balancer, etcd, patroni, pgbackrest, valkey]
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [etcd, postgresql, balancer, valkey, backup], requires: [etcd, postgresql, balancer, valkey, backup]}
