---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Bring all hosts to the next Debian release
    description:
      - One host after the other leaves the routes, upgrades all of its packages, boots and comes back, while the others serve.
      - PostgreSQL keeps its major version. Run it again after an interruption.
    options:
      upgrade_to:
        description: Code name of the release, such as trixie. It has to be the one after that of the hosts.
        type: str
        default: ""
      upgrade_reboot:
        description: Whether each host boots after its upgrade; false leaves the old kernel running until somebody boots the host.
        type: bool
        default: true
      upgrade_reboot_timeout:
        description: Within how many seconds a host has to be back.
        type: int
        default: 900
# Playbooks that this one runs, whose variables it takes as well.
includes: [site, switchover]
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
