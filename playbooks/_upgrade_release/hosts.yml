---
# SPDX-License-Identifier: Apache-2.0
# Upgrades the hosts in __release_hosts in order. All hosts run the tasks in lockstep, but only one is upgraded at a time.
- name: Perform a rolling OS upgrade
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    # Otherwise Ansible would continue without a host that failed in an earlier play.
    - name: Check that no host has failed
      ansible.builtin.assert:
        that: ansible_play_hosts | length == ansible_play_hosts_all | length
        fail_msg: >-
          The upgrade was aborted because a task failed on {{ ansible_play_hosts_all | difference(ansible_play_hosts) | join(', ') }}.
          Fix the error above, then rerun upgrade_release.yml to resume.
        quiet: true
      run_once: true

    - name: Upgrade one host at a time
      ansible.builtin.include_tasks: tasks/host.yml
      loop: "{{ __release_hosts }}"
      loop_control:
        loop_var: __release_host
      when: not ansible_check_mode
