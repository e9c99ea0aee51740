---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: preflight
  author: The holdfast.persistence authors
  description: Refuses unsafe inventories and hosts before anything changes, with every problem listed at once.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
# Not even the role cluster: the probe takes the place of facts and works on hosts that no role may touch.
dependencies: []
