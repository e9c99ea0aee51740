---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: backup
  author: The holdfast.persistence authors
  description: Schedules backups for all engines with systemd timers, and manages the catalog, retention and off-site copies.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
