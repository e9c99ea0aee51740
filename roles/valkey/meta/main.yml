---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: valkey
  author: The holdfast.persistence authors
  description: Deploys a Valkey cluster with multiple instances per host, TLS, ACL users, memory limits, persistence and online reconfiguration.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
