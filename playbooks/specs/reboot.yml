---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Reboot the hosts one at a time
    description:
      - Reboots the hosts that need it, after moving primaries, etcd's leadership and the virtual IP address away from each.
      - Stops at the first host that does not return. Run it again to continue.
    options:
      reboot_force:
        description: Also reboot the hosts that do not need it.
        type: bool
        default: false
      reboot_timeout:
        description: Seconds to wait for a host to return, and for running backups to finish before that.
        type: int
        default: 900
includes: [switchover]
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
