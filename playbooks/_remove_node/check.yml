---
# SPDX-License-Identifier: Apache-2.0
- name: Refuse to break etcd's quorum
  hosts: "etcd:!{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [etcd]
  tasks:
    - name: See whether etcd can do without the host
      ansible.builtin.include_role:
        name: holdfast.persistence.etcd
        tasks_from: remove_member.yml
        apply:
          # The module refuses in check mode what it would refuse for real.
          check_mode: true
          run_once: true
      when: remove_node_host in groups['etcd']

- name: Refuse to break PostgreSQL's synchronous rule
  hosts: "postgresql:!{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [patroni]
  tasks:
    - name: See whether PostgreSQL can do without the host
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: remove_member_check.yml
      when: remove_node_host in groups['postgresql']
