---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Carry the cluster to new addresses
    description:
      - For hosts whose cluster_address in the inventory is another one than the cluster knows, one or all of them.
      - The hosts have their new addresses already. Run it again after an interruption.
    options: {}
# Playbooks that this one runs, whose variables it takes as well.
includes: [site]
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
