---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: valkey
  author: The holdfast.persistence authors
  description: Several Valkey instances a host, one cluster over all hosts - TLS, ACL users, memory, persistence, changes applied live.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
