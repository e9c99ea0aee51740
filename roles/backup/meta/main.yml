---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: backup
  author: The holdfast.persistence authors
  description: Backup jobs of every engine as systemd timers, one catalogue, retention, copies off site.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
