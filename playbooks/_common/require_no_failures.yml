---
# SPDX-License-Identifier: Apache-2.0
# Later plays skip a host that has failed. Without this check, the other hosts would record the operation as complete without its backup.
- name: Check for failures before finishing
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tasks:
    - name: Check that no host has failed
      ansible.builtin.fail:
        msg: >-
          The operation is unfinished because it failed on {{ ansible_play_hosts_all | difference(ansible_play_hosts) | join(', ') }}.
          Fix the error above, then rerun the playbook.
      run_once: true
      when: ansible_play_hosts | length < ansible_play_hosts_all | length
