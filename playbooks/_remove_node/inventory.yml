---
# SPDX-License-Identifier: Apache-2.0
# Checks only the inventory. No hosts are contacted.
- name: Check that the inventory remains valid without the host
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  run_once: true
  tasks:
    - name: Prevent removal of the last etcd host
      ansible.builtin.assert:
        that: groups['etcd'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host in the etcd group. Add another host first, or remove the entire cluster with
          destroy.yml.
        quiet: true
      tags: [etcd]

    - name: Prevent removal of the last PostgreSQL host
      ansible.builtin.assert:
        that: groups['postgresql'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host in the postgresql group. Add another host first, or remove the entire cluster with
          destroy.yml.
        quiet: true
      tags: [patroni]

    - name: Prevent removal of the last load balancer
      ansible.builtin.assert:
        that: groups['balancer'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host in the balancer group. Add another host first, or remove the entire cluster with
          destroy.yml.
        quiet: true
      tags: [balancer]

    - name: Prevent removal of the last backup host
      ansible.builtin.assert:
        that: groups['backup'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host in the backup group and stores the repositories. Configure other repositories in
          pgbackrest_repositories first.
        quiet: true
      tags: [host]

    - name: Validate the inventory that would remain after the removal
      holdfast.persistence._preflight:
        skip_rules: "{{ preflight_skip_rules | default([]) }}"
        details: false
        leaving_host: "{{ remove_node_host }}"
      tags: [always]
