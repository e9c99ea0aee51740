---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: pgbackrest
  author: The holdfast.persistence authors
  description: Physical backups and WAL of PostgreSQL - repositories on a backup host, a disk, S3 and Azure Blob.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
