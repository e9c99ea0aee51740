---
# SPDX-License-Identifier: Apache-2.0
cluster_name: staging
cluster_secrets_dir: "{{ lab_dir }}/staging"
preflight_skip_rules: [etcd_single]
patroni_memory: 512
pgbackrest_repositories:
  - {name: own, type: disk}
patroni_databases:
  - {name: orderdb, owner: orderuser}
patroni_users:
  - name: orderuser
tls_clients:
  - name: orderapp
