---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Upgrade all hosts to the next Debian release
    description:
      - Hosts are drained, upgraded, rebooted and returned to service one at a time while the cluster stays online.
      - The PostgreSQL major version does not change.
      - Rerun the playbook to resume after an interruption.
    options:
      upgrade_to:
        description: Codename of the target release, such as trixie. Must be the release immediately after the installed one.
        type: str
        default: ""
      upgrade_reboot:
        description: Whether to reboot each host after upgrading it. If false, the old kernel keeps running until the next reboot.
        type: bool
        default: true
      upgrade_reboot_timeout:
        description: Maximum number of seconds to wait for a host to reboot.
        type: int
        default: 900
includes: [site, switchover]
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
advice: Run check.yml to verify the cluster's health.
