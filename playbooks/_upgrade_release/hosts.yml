---
# SPDX-License-Identifier: Apache-2.0
# __release_hosts: the hosts that go, in this order. All hosts walk through the steps of each together; its own host acts.
- name: Bring hosts to the next release, one after the other
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    # Where a step before has failed, the other hosts would continue without that one.
    - name: Refuse to continue without all hosts
      ansible.builtin.assert:
        that: ansible_play_hosts | length == ansible_play_hosts_all | length
        fail_msg: >-
          Stopped before {{ __release_hosts | join(', ') or 'the end' }}: {{ ansible_play_hosts_all | difference(ansible_play_hosts) | join(', ') }} failed.
          The messages above name the reason. Repair what they name, then run upgrade_release.yml again: the upgrade continues here.
        quiet: true
      run_once: true

    - name: Upgrade one host after the other, and stop at the first that does not come back
      ansible.builtin.include_tasks: tasks/host.yml
      loop: "{{ __release_hosts }}"
      loop_control:
        loop_var: __release_host
      when: not ansible_check_mode
