---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: patroni
  author: The holdfast.persistence authors
  description: Bootstraps PostgreSQL with Patroni, and manages replicas, dynamic configuration, users and databases.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
