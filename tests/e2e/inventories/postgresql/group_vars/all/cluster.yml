---
# SPDX-License-Identifier: Apache-2.0
cluster_name: lab
cluster_vip: "{{ lab_network }}.100"

# The three lab hosts share one machine.
patroni_memory: 1024

patroni_databases:
  - name: orderdb
    owner: orderuser
patroni_users:
  - name: orderuser
tls_clients:
  - name: orderapp
