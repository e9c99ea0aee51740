---
# SPDX-License-Identifier: Apache-2.0
- name: Resolve the inventory with the facts of the preflight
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

    # Validating this role's variables reads every secret of the cluster, which generates those that are missing.
    - name: Generate the cluster's secrets
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
