---
# SPDX-License-Identifier: Apache-2.0
# One instance per host: three primaries and three replicas on six hosts.
valkey_instances:
  - port: 7001

# Application users. If `password` is omitted, one is generated and kept in the secret store.
valkey_users:
  - name: orderapp
