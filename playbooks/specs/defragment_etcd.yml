---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Compact and defragment etcd
    description:
      - Compacts the history, defragments every member, and then disarms the NOSPACE alarm. Patroni is not modified.
    options: {}
needs: [[etcd]]
hosts: {uses: [etcd], requires: [etcd]}
advice: Run check.yml to verify the cluster's health.
