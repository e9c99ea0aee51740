---
# SPDX-License-Identifier: Apache-2.0
- name: Prepare the hosts
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  # Fail fast. The cluster cannot match the inventory without every host, so there is no point in waiting for the others.
  any_errors_fatal: true
  tasks:
    - name: Apply the host role
      ansible.builtin.import_role:
        name: holdfast.persistence.host
        rolespec_validate: false
      tags: [host]

    - name: Apply the tls role
      ansible.builtin.import_role:
        name: holdfast.persistence.tls
        rolespec_validate: false
      tags: [tls]
