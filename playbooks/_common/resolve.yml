---
# SPDX-License-Identifier: Apache-2.0
- name: Resolve the inventory using the preflight facts
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  tasks:
    - name: Resolve the inventory
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: resolve.yml

    # Argument validation for this role reads every cluster secret, which generates any missing ones.
    - name: Generate the cluster's secrets
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
      run_once: true
