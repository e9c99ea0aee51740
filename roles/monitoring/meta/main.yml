---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: monitoring
  author: The holdfast.persistence authors
  description: Metrics of every host, and Prometheus with alerts on the monitoring hosts.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
