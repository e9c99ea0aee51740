---
# SPDX-License-Identifier: Apache-2.0
- name: Release the pgBackRest package hold
  ansible.builtin.dpkg_selections:
    name: pgbackrest
    selection: install
  when: not ansible_check_mode

- name: Upgrade pgBackRest on all hosts simultaneously
  ansible.builtin.include_role:
    name: holdfast.persistence.pgbackrest
    tasks_from: update.yml
  vars:
    __pgbackrest_upgrades: true
