---
# SPDX-License-Identifier: Apache-2.0
# One instance per host: three primaries and three replicas on six hosts.
valkey_instances:
  - port: 7001

# Application users. If `password` is omitted, one is generated and stored in cluster_secrets_dir.
valkey_users:
  - name: orderapp
