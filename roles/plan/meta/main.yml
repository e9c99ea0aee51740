---
# SPDX-License-Identifier: Apache-2.0
galaxy_info:
  role_name: plan
  author: The holdfast.persistence authors
  description: Private to the collection. Applies the role cluster unless the playbook has already resolved the inventory.
  license: Apache-2.0
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies: []
# A plan can lose its facts between two roles of a play.
allow_duplicates: true
