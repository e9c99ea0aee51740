---
# SPDX-License-Identifier: Apache-2.0
# The virtual address moves first, while PgBouncer still serves.
- name: The balancer leaves the host
  hosts: "balancer:&{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [balancer]
  tasks:
    - name: Stop routing and the virtual address, delete the configuration
      ansible.builtin.include_role:
        name: holdfast.persistence.haproxy
        tasks_from: remove.yml
      when: not __options.remove_node_dead

    - name: Stop the pools, delete the configuration
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbouncer
        tasks_from: remove.yml
      when: not __options.remove_node_dead
