---
# SPDX-License-Identifier: Apache-2.0
- name: Reboot one host at a time
  hosts: "{{ ['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring'] | select('in', groups) | join(':') }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Reboot the next host and wait until the cluster is healthy
      ansible.builtin.include_tasks: tasks/host.yml
      loop: "{{ __hosts_to_reboot }}"
      loop_control:
        loop_var: __rebooting
      # A failed switchover removes only some hosts from later plays, so check that all hosts are still present.
      when: not ansible_check_mode and ansible_play_hosts | length == ansible_play_hosts_all | length
