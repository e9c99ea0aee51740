---
# SPDX-License-Identifier: Apache-2.0
# Two instances per host provide three primaries and three replicas. Each replica runs on a different host from its primary.
valkey_instances:
  - port: 7001
  - port: 7002

# Application users. If `password` is omitted, one is generated and kept in the secret store.
valkey_users:
  - name: orderapp
