---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: tls
  author: The holdfast.persistence authors
  description: Manages the cluster's certificate authorities, and issues a certificate for each service on each host.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies:
  - role: holdfast.persistence.plan
