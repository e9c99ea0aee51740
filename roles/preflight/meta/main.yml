---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: preflight
  author: The holdfast.persistence authors
  description: Validates the inventory and hosts before any change is made, and reports all problems together.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
# No dependency on the cluster role: the probe replaces fact gathering, and must work on hosts that other roles must not touch.
dependencies: []
