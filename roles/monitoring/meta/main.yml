---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: monitoring
  author: The holdfast.persistence authors
  description: Exports metrics from every host, and runs Prometheus with alerting on the monitoring hosts.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
