---
# SPDX-License-Identifier: Apache-2.0
- name: Refuse while the others of etcd can't decide, or the host's member answers
  hosts: "etcd:!{{ replace_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [etcd]
  tasks:
    - name: See whether etcd's member is lost
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: replace_check.yml
      when: replace_node_host in groups['etcd']

- name: Refuse while the other members lack a primary, or the host's member answers
  hosts: "postgresql:!{{ replace_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [patroni]
  tasks:
    - name: See whether PostgreSQL's member is lost
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: replace_check.yml
      when: replace_node_host in groups['postgresql']
