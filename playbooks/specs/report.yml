---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Generate an HTML cluster report
    description:
      - Writes a single HTML file on the controller. The report shows hosts, leaders, slots, backups, routes and certificates, and lists any problems
        with suggested fixes. The hosts are not modified.
    options:
      report_file:
        description: Output file on the controller. The parent directory must exist. An existing file is overwritten.
        type: str
        default: report.html
      report_queries:
        description: Whether to include top statements, blocking sessions, long transactions, bloat and wraparound risk.
        type: bool
        default: true
needs: [[etcd, postgresql, balancer, backup, valkey]]
