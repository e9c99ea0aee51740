---
# SPDX-License-Identifier: Apache-2.0
cluster_name: lab
preflight_skip_rules: [etcd_single]
patroni_memory: 512
