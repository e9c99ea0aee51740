---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Give a full etcd its room back
    description:
      - Compacts the history, defragments every member, and disarms the alarm last. Patroni stays as it is.
    options: {}
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd]]
hosts: {uses: [etcd], requires: [etcd]}
