---
# SPDX-License-Identifier: Apache-2.0
# From the clients' side to the core, so that nothing asks a service that is gone.
- name: Metrics and alerts
  ansible.builtin.import_role:
    name: holdfast.persistence.monitoring
    tasks_from: remove.yml

- name: Routing and the virtual address
  ansible.builtin.import_role:
    name: holdfast.persistence.haproxy
    tasks_from: remove.yml
  when: "'balancer' in group_names"

- name: Pools
  ansible.builtin.import_role:
    name: holdfast.persistence.pgbouncer
    tasks_from: remove.yml
  when: "'balancer' in group_names"

- name: PostgreSQL
  ansible.builtin.import_role:
    name: holdfast.persistence.patroni
    tasks_from: remove.yml
  when: "'postgresql' in group_names"

- name: Backup jobs
  ansible.builtin.import_role:
    name: holdfast.persistence.backup
    tasks_from: remove.yml
  when: group_names | intersect(['postgresql', 'backup']) | length > 0

- name: Backups
  ansible.builtin.import_role:
    name: holdfast.persistence.pgbackrest
    tasks_from: remove.yml
  when: group_names | intersect(['postgresql', 'backup']) | length > 0

- name: The consensus store
  ansible.builtin.import_role:
    name: holdfast.persistence.etcd
    tasks_from: remove.yml
  when: "'etcd' in group_names"

- name: Valkey
  ansible.builtin.import_tasks: valkey.yml

- name: Certificates
  ansible.builtin.import_role:
    name: holdfast.persistence.tls
    tasks_from: remove.yml

- name: The host
  ansible.builtin.import_role:
    name: holdfast.persistence.host
    tasks_from: remove.yml
