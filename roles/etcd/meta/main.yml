---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: etcd
  author: The holdfast.persistence authors
  description: Deploys an etcd cluster with mutual TLS, authentication and a user for Patroni.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
