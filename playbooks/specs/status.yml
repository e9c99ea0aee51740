---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Show cluster status
    description:
      - Shows member roles, replication lag and connection routing. The hosts are not modified.
    options:
      status_format:
        description: Output format, either human-readable text or a single JSON document.
        type: str
        choices: [text, json]
        default: text
      status_queries:
        description: Whether to include top statements, blocking sessions, long transactions, bloat and wraparound risk.
        type: bool
        default: false
      status_tuning:
        description: Whether to show each tuned PostgreSQL parameter and the reason for its value.
        type: bool
        default: false
needs: [[etcd, postgresql, balancer, backup, valkey]]
