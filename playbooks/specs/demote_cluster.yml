---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Make the cluster follow another one
    description:
      - Nobody takes writes from then on, until promote_cluster.yml of the other site. What is followed is declared in patroni_standby_cluster.
      - With --check it only says what it would do.
    options:
      confirm_demote:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql], requires: [etcd quorum, postgresql]}
