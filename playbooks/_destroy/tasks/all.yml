---
# SPDX-License-Identifier: Apache-2.0
# Remove client-facing services first so that no service outlives its dependencies.
- name: Remove monitoring
  ansible.builtin.import_role:
    name: holdfast.persistence.monitoring
    tasks_from: remove.yml

- name: Remove HAProxy and the virtual IP
  ansible.builtin.import_role:
    name: holdfast.persistence.haproxy
    tasks_from: remove.yml
  when: "'balancer' in group_names"

- name: Remove PgBouncer
  ansible.builtin.import_role:
    name: holdfast.persistence.pgbouncer
    tasks_from: remove.yml
  when: "'balancer' in group_names"

- name: Remove Patroni and PostgreSQL
  ansible.builtin.import_role:
    name: holdfast.persistence.patroni
    tasks_from: remove.yml
  when: "'postgresql' in group_names"

- name: Remove the backup jobs
  ansible.builtin.import_role:
    name: holdfast.persistence.backup
    tasks_from: remove.yml
  when: group_names | intersect(['postgresql', 'backup']) | length > 0

- name: Remove pgBackRest
  ansible.builtin.import_role:
    name: holdfast.persistence.pgbackrest
    tasks_from: remove.yml
  when: group_names | intersect(['postgresql', 'backup']) | length > 0

- name: Remove etcd
  ansible.builtin.import_role:
    name: holdfast.persistence.etcd
    tasks_from: remove.yml
  when: "'etcd' in group_names"

- name: Remove Valkey
  ansible.builtin.import_tasks: valkey.yml

- name: Remove the certificates
  ansible.builtin.import_role:
    name: holdfast.persistence.tls
    tasks_from: remove.yml

- name: Remove the host configuration
  ansible.builtin.import_role:
    name: holdfast.persistence.host
    tasks_from: remove.yml
