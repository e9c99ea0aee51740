---
# SPDX-License-Identifier: Apache-2.0
# What knows the other members by their addresses and keeps them in its own data: settings alone don't reach it.
- name: Carry etcd
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Carry etcd's members
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: renumber.yml

# If all members have moved, etcd could not be asked until now.
- name: Refuse beside an alarm of etcd
  ansible.builtin.import_playbook: ../_common/check_etcd_alarms.yml

- name: Carry Patroni
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Carry Patroni's members
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: renumber.yml

- name: Carry Valkey
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Carry Valkey's nodes
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: renumber.yml

- name: Carry pgBackRest
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Carry pgBackRest's servers
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: renumber.yml
