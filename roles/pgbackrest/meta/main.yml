---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: pgbackrest
  author: The holdfast.persistence authors
  description: Configures PostgreSQL physical backups and WAL archiving to a backup host, a disk, S3 or Azure Blob Storage.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
