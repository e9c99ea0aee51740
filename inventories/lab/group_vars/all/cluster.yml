---
# SPDX-License-Identifier: Apache-2.0
cluster_name: lab
cluster_vip: "{{ lab_network }}.100"

# The three lab hosts share one machine.
patroni_memory: 1024
# The tuned limits would depend on the size of the disk that the lab shares with everything else.
patroni_parameters: {max_wal_size: 1GB, max_slot_wal_keep_size: 1GB}

patroni_databases:
  - name: orderdb
    owner: orderuser
patroni_users:
  - name: orderuser
valkey_users:
  - name: orderapp
tls_clients:
  - name: orderapp
