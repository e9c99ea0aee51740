---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: host
  author: The holdfast.persistence authors
  description: Configures packages, kernel parameters, time synchronization and the firewall on all cluster hosts.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
