---
# SPDX-License-Identifier: Apache-2.0
# After a collection upgrade, enforces the certificates and password that earlier releases did not use, once all members and backup hosts have them.
- name: Enforce certificate and password authentication
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Enforce certificate and password authentication
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: demand.yml
      when: cluster_plan.patroni.has_legacy_members and not ansible_check_mode
