---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Make a lost folder of secrets again
    description:
      - From the hosts of a standing cluster, with a new authority beside the one whose key is lost. No service is touched.
      - What the folder has already remains. Run it again after an interruption.
    options:
      confirm_recover_secrets:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], limit: any}
