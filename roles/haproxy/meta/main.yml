---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: haproxy
  author: The holdfast.persistence authors
  description: Routes PostgreSQL connections to the primary, the replicas or the synchronous replicas, and manages the virtual IP.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
