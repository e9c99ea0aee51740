---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: pgbouncer
  author: The holdfast.persistence authors
  description: Pools PostgreSQL connections in front of HAProxy, so that clients outlive a change of the primary.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
