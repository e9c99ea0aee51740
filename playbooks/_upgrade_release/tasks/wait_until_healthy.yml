---
# SPDX-License-Identifier: Apache-2.0
- name: Wait until etcd is healthy
  ansible.builtin.include_role:
    name: holdfast.persistence.etcd
    tasks_from: healthy.yml
  vars:
    __etcd_patience: 120
  when: "'etcd' in group_names"

- name: Wait until PostgreSQL is healthy
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: healthy.yml
  when: "'postgresql' in group_names"

- name: Wait until the balancer serves
  holdfast.persistence.pgbouncer_info:
    socket: "{{ cluster_plan.pgbouncer.socket }}"
  when: "'balancer' in group_names"

- name: Wait until Valkey is healthy
  ansible.builtin.include_role:
    name: holdfast.persistence.valkey
    tasks_from: healthy.yml
  vars:
    __valkey_patience: 300
  when: "'valkey' in group_names"
