---
# SPDX-License-Identifier: Apache-2.0
# New secrets are saved when the run holds the lock, so lock.yml must precede every play that deploys one.
- name: Resolve the inventory using the preflight facts
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [always]
  tasks:
    - name: Resolve the inventory
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: resolve.yml

    - name: Generate the cluster's secrets
      holdfast.persistence._secret_store:
        step: generate
      run_once: true

    - name: Validate the cluster role's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
      run_once: true
