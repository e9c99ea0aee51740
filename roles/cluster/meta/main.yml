---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: cluster
  author: The holdfast.persistence authors
  description: What every role must agree on - names, addresses, secrets, paths, ports, timings. It changes nothing.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies: []
# Each role that depends on this one may bring parameters of its own.
allow_duplicates: true
