---
# SPDX-License-Identifier: Apache-2.0
- name: Deploy Valkey
  hosts: "valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [valkey]
  vars:
    __operation: restart_valkey
  tasks:
    - name: Apply the valkey role
      ansible.builtin.import_role:
        name: holdfast.persistence.valkey
        rolespec_validate: false

    - name: Finish unless an instance must be restarted and all hosts are up
      ansible.builtin.meta: end_play
      when: cluster_plan.down.valkey | length > 0 or __instances | map(attribute='restart') is not any
      vars:
        __instances: "{{ ansible_play_hosts | map('extract', hostvars) | map(attribute='__valkey_configured.instances', default=[]) | flatten }}"

    - name: Restart instances to apply pending settings
      ansible.builtin.import_tasks: ../_operation/tasks/main.yml
