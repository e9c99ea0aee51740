---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: plan
  author: The holdfast.persistence authors
  description: Internal role. Applies the cluster role unless the playbook has already resolved the inventory.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies: []
# The plan's facts can be invalidated between two roles in the same play.
allow_duplicates: true
