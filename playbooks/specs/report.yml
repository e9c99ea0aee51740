---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Write the cluster on one page
    description:
      - Pictures of hosts, leadership, slots, backups, routes and certificates, and every finding with its remedy, in one HTML file on the
        controller. Changes nothing on the hosts.
    options:
      report_file:
        description: File on the controller, in a folder that exists. An older one is replaced.
        type: str
        default: report.html
      report_queries:
        description: Show top statements, blocking sessions, long transactions, bloat and wraparound risk.
        type: bool
        default: true
# Groups without whose hosts it would do nothing: one of each list.
needs: [[etcd, postgresql, balancer, backup, valkey]]
