---
# SPDX-License-Identifier: Apache-2.0
cluster_name: east
preflight_skip_rules: [etcd_single]
patroni_memory: 512
# The standby cluster replicates from this one.
patroni_replication_networks: ["{{ lab_network }}.0/24"]
tls_clients:
  - name: orderapp
