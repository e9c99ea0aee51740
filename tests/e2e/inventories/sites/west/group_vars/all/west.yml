---
# SPDX-License-Identifier: Apache-2.0
# The files of a group are read in alphabetical order, so this name must follow lab.yml to override it.
cluster_secrets_dir: "{{ lab_dir }}/west"
cluster_name: west
preflight_skip_rules: [etcd_single]
patroni_memory: 512
patroni_standby_cluster:
  host: "{{ lab_network }}.{{ lab_last_octet.node1 }}"
patroni_replication_networks: ["{{ lab_network }}.0/24"]
tls_clients:
  - name: orderapp
