---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: cluster
  author: The holdfast.persistence authors
  description: Defines the names, addresses, secrets, paths, ports and timings shared by all roles. Makes no changes.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies: []
# Each dependent role may pass different parameters.
allow_duplicates: true
