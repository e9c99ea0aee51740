---
# SPDX-License-Identifier: Apache-2.0
# After the upgrade, the PostgreSQL version can no longer be derived from the OS release.
- name: Record the host's state
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: record_host_state.yml
