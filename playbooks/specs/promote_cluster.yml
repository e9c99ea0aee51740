---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Promote a standby cluster
    description:
      - After promotion, the cluster accepts writes.
      - Use --check for a dry run.
    options:
      confirm_promote:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      promote_allow_two_primaries:
        description: Whether to promote even if the other site still accepts writes. Doing so creates two independent clusters.
        type: bool
        default: false
      promote_allow_missing_files:
        description: Whether to promote even if the leader lacks an extension, library or other file that some of the data needs.
        type: bool
        default: false
      promote_timeout:
        description: Maximum number of seconds to wait for the standby to catch up with the other site.
        type: int
        default: 60
needs: [[postgresql]]
hosts: {uses: [etcd, postgresql], requires: [etcd quorum]}
