---
# SPDX-License-Identifier: Apache-2.0
cluster_name: cache
valkey_users:
  - name: orderapp
tls_clients:
  - name: orderapp
