---
# SPDX-License-Identifier: Apache-2.0
# Looks at the inventory alone, no host is asked.
- name: Refuse to empty a tier, or to leave an inventory that site.yml refuses
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  run_once: true
  tasks:
    - name: Refuse to remove the last host of etcd
      ansible.builtin.assert:
        that: groups['etcd'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host of the group etcd.
          Add another one first, or take the whole cluster down (destroy.yml).
        quiet: true
      tags: [etcd]

    - name: Refuse to remove the last host of postgresql
      ansible.builtin.assert:
        that: groups['postgresql'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host of the group postgresql.
          Add another one first, or take the whole cluster down (destroy.yml).
        quiet: true
      tags: [patroni]

    - name: Refuse to remove the last host of balancer
      ansible.builtin.assert:
        that: groups['balancer'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host of the group balancer.
          Add another one first, or take the whole cluster down (destroy.yml).
        quiet: true
      tags: [balancer]

    - name: Refuse to remove the last host of backup
      ansible.builtin.assert:
        that: groups['backup'] | default([]) != [remove_node_host]
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is the last host of the group backup.
          That host holds the repositories: declare others (pgbackrest_repositories) first.
        quiet: true
      tags: [host]

    - name: Judge the inventory that would be left
      holdfast.persistence._preflight:
        skip_rules: "{{ preflight_skip_rules | default([]) }}"
        details: false
        leaving_host: "{{ remove_node_host }}"
      tags: [always]
