---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Show the cluster on one screen
    description:
      - Who leads, who follows and how far behind, where connections go. Changes nothing.
    options:
      status_format:
        description: What is printed, a screen for people or one JSON document for programs.
        type: str
        choices: [text, json]
        default: text
      status_queries:
        description: Show top statements, blocking sessions, long transactions, bloat and wraparound risk.
        type: bool
        default: false
      status_tuning:
        description: Show each tuned PostgreSQL parameter with its reason.
        type: bool
        default: false
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
