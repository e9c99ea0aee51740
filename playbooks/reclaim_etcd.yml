---
# SPDX-License-Identifier: Apache-2.0
# Etcd at its quota takes no writes, and no failover is possible. This gives it its room back: compact, defragment every member, disarm the
# alarm last. Patroni stays as it is, and continues by itself. Run it again after an interruption.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: reclaim_etcd

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Reclaim the disk space of etcd
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Reclaim the disk space of etcd
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        tasks_from: reclaim.yml
