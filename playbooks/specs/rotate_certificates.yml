---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: New certificates for every server
    description:
      - Rolled without a dropped connection. Run the same step again after an interruption.
    options:
      rotate_certificates_ca:
        description: The step that replaces the authority as well; only certificates are renewed if not given.
        type: str
        choices: ["", begin, switch, finish]
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [etcd quorum]}
