---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Demote the cluster to a standby cluster
    description:
      - The cluster replicates from the server set in patroni_standby_cluster. Neither site accepts writes until you run promote_cluster.yml on the other
        site.
      - Use --check for a dry run.
    options:
      confirm_demote:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql], requires: [etcd quorum, postgresql]}
validation: {written_prefixes: [patroni_]}
