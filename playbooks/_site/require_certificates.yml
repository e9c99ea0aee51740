---
# SPDX-License-Identifier: Apache-2.0
# After an upgrade, when members and backup hosts show the certificates and the password that earlier releases did not have.
- name: Demand certificates and passwords that all hosts show by now
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Demand certificates and passwords that all hosts show by now
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: demand.yml
      when: cluster_plan.patroni.has_legacy_members and not ansible_check_mode
