---
# SPDX-License-Identifier: Apache-2.0
- name: Configure and start Patroni
  ansible.builtin.import_tasks: configure.yml
  tags: [patroni]

- name: Wait for the members to start, then apply the dynamic configuration
  tags: [patroni]
  when: not ansible_check_mode or __patroni_configured.units['patroni.service'].state == 'active'
  block:
    - name: Wait for the members to start, then apply the dynamic configuration
      ansible.builtin.import_tasks: cluster.yml

    - name: Manage roles and databases
      ansible.builtin.import_tasks: objects.yml

    - name: Finish unless there are logical replication slots
      ansible.builtin.meta: end_role
      when: cluster_plan.patroni.logical_slots | length == 0

    - name: Manage logical replication slots
      ansible.builtin.include_tasks: slots.yml

- name: Report the steps skipped in check mode
  ansible.builtin.debug:
    msg: >-
      Patroni is not running on this host yet. In a normal run, the role would wait for Patroni to start, apply the dynamic configuration, and manage
      {{ cluster_plan.patroni.roles | length }} users and {{ cluster_plan.patroni.databases | length }} databases.
  tags: [patroni]
  when: ansible_check_mode and __patroni_configured.units['patroni.service'].state != 'active'
