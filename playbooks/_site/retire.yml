---
# SPDX-License-Identifier: Apache-2.0
# What applications had that are no longer in the inventory: login, password and certificate, never data. Only a run of everything does it.
- name: Take users and certificates of applications away that are gone
  hosts: "postgresql:valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Retire applications that are gone
      ansible.builtin.include_tasks: tasks/retire.yml
      vars:
        # An outdated inventory lacks the newest application, whose clients are connected.
        __retire_confirmed: "{{ cluster_plan.applications.retired | length == 0 or __options.confirm_retire == cluster_plan.name }}"
      when: cluster_plan.applications.obsolete | length > 0
