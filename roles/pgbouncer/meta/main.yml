---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: pgbouncer
  author: The holdfast.persistence authors
  description: Pools PostgreSQL connections in front of HAProxy, so that clients stay connected when the primary changes.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
