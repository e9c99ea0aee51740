---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Check cluster health
    description:
      - Runs read-only checks on replication, routing, services, backups and certificates. By default, only critical findings cause a failure.
    options:
      check_fail_on:
        description: Minimum severity that causes the playbook to fail.
        type: str
        choices: [none, warning, critical]
        default: critical
      check_format:
        description: Output format, either human-readable text or a single JSON document.
        type: str
        choices: [text, json]
        default: text
      check_certificate_days_warning:
        description: Report a warning if a certificate expires within this number of days.
        type: int
        default: 30
      check_certificate_days_critical:
        description: Report a critical finding if a certificate expires within this number of days.
        type: int
        default: 7
needs: [[etcd, postgresql, balancer, backup, valkey]]
