---
# SPDX-License-Identifier: Apache-2.0
- name: Switch over to another host
  ansible.builtin.include_role:
    name: holdfast.persistence.valkey
    tasks_from: move_primaries.yml

- name: Check the remaining servers
  ansible.builtin.include_role:
    name: holdfast.persistence.valkey
    tasks_from: wait_until_healthy.yml
  vars:
    __valkey_wait_timeout: 60
