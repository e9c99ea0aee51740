---
# SPDX-License-Identifier: Apache-2.0
- name: Packages, kernel, time and certificates
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  # Without one of its hosts a tier is not what was asked for, and whoever looks for the reason does not wait for the others.
  any_errors_fatal: true
  tasks:
    - name: Note what applications are about to get
      ansible.builtin.include_role:
        name: holdfast.persistence.cluster
        tasks_from: applications_note.yml
      when: cluster_plan.applications.unrecorded | length > 0
      tags: [always]

    - name: Apply the role host
      ansible.builtin.import_role:
        name: holdfast.persistence.host
        rolespec_validate: false
      tags: [host]

    - name: Apply the role tls
      ansible.builtin.import_role:
        name: holdfast.persistence.tls
        rolespec_validate: false
      tags: [tls]
