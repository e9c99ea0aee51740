---
# SPDX-License-Identifier: Apache-2.0
# Databases and their owners. If `password` is omitted, one is generated and stored in cluster_secrets_dir.
patroni_databases:
  - name: orderdb
    owner: orderuser

patroni_users:
  - name: orderuser
