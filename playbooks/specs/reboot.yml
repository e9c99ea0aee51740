---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Reboot the hosts one at a time
    description:
      - Reboots only the hosts that require it. Primaries, etcd leadership and the virtual IP are moved off each host first.
      - Stops if a host does not come back online.
      - Rerun the playbook to resume.
    options:
      reboot_force:
        description: Whether to reboot all hosts, even if no reboot is required.
        type: bool
        default: false
      reboot_timeout:
        description: Maximum number of seconds to wait for each host to come back online. Also limits the wait for backups to finish.
        type: int
        default: 900
includes: [switchover]
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
advice: Run check.yml to verify the cluster's health.
