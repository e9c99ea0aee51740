---
# SPDX-License-Identifier: Apache-2.0
# Each host records which secrets and address it was deployed with, so that preflight checks can detect a secret missing from the controller or an address
# change in the inventory.
- name: Record the secrets and addresses in use
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  become: true
  strategy: ansible.builtin.linear
  tags: [always]
  tasks:
    - name: Record the secret names, host address and PostgreSQL version
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: record_host_state.yml
      when: group_names | intersect(['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring']) | length > 0

- name: Copy the secret store to the hosts and the backups
  ansible.builtin.import_playbook: ../_common/distribute_secrets.yml
