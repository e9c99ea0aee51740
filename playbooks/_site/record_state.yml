---
# SPDX-License-Identifier: Apache-2.0
# The hosts know with which secrets and at which addresses the cluster was set up, so that preflight refuses a controller without one of
# the secrets, and an inventory with another address.
- name: Remember secrets and addresses
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  become: true
  strategy: ansible.builtin.linear
  tags: [always]
  tasks:
    - name: Note which secrets the cluster uses, and where the cluster knows the host
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: remember.yml
      when: group_names | intersect(['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring']) | length > 0
