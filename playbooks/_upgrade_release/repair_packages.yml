---
# SPDX-License-Identifier: Apache-2.0
# The apt of a killed run may still work, and a host that lost its power has packages that are half installed. Until they are whole, programs
# such as openssl don't start, and nothing else can be asked of the host. Commands, since Ansible's module for apt needs such packages, too.
- name: Finish the packages of an interrupted upgrade
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Look for an upgrade that was interrupted
      ansible.builtin.stat:
        path: /etc/holdfast/upgrading
        get_checksum: false
      register: __release_marker
      # Preflight says what to do about a host that does not answer.
      ignore_unreachable: true

    - name: Finish the packages that are half installed
      ansible.builtin.include_tasks: ../../roles/host/tasks/repair.yml
      when: __release_marker.stat.exists | default(false)
