---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Let a standby cluster lead
    description:
      - The standby cluster takes writes from then on.
      - With --check it only says what it would do.
    options:
      confirm_promote:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      promote_beside_primary:
        description: Whether two independent clusters are wanted, while the other site still takes writes.
        type: bool
        default: false
      promote_wait:
        description: Seconds to wait until all that the other site has is here.
        type: int
        default: 60
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql], requires: [etcd quorum]}
