---
# SPDX-License-Identifier: Apache-2.0
# Databases and their owners. If `password` is omitted, one is generated and kept in the secret store.
patroni_databases:
  - name: orderdb
    owner: orderuser

patroni_users:
  - name: orderuser
