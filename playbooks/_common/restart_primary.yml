---
# SPDX-License-Identifier: Apache-2.0
# The primary restarts in place while the pools wait. Each balancer ends its pause by itself, whatever becomes of this playbook.
# Who imports it gives __restart_ignored, balancers that are gone, __restart_hold and __restart_pause_timeout, both in seconds.
- name: Restart the primary while the pools wait
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  vars:
    __restart_cluster: "{{ hostvars[groups['postgresql'] | first].__patroni_now | default({}) }}"
    __restart_leader: "{{ __restart_cluster.leader | default('') }}"
    __restart_wanted: "{{ __restart_leader in __restart_cluster.pending_restart | default([]) and not ansible_check_mode }}"
    __restart_balancers: "{{ groups['balancer'] | default([]) | difference(__restart_ignored) }}"
    __restart_paused: >-
      {{ __restart_balancers | map('extract', hostvars) | map(attribute='__restart_pause', default={}) | selectattr('pause', 'defined') }}
  tasks:
    - name: Restart the primary behind paused pools
      when: __restart_wanted
      block:
        - name: Pause the pools
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: paused
            hold: "{{ __restart_hold }}"
            pause_timeout: "{{ __restart_pause_timeout }}"
          register: __restart_pause
          when: inventory_hostname in __restart_balancers

        - name: Restart PostgreSQL
          holdfast.persistence.patroni_member:
            state: restarted
            pending: true
          register: __restart_done
          when: inventory_hostname == __restart_leader and __restart_paused | length == __restart_balancers | length
      always:
        - name: Resume the pools
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: resumed
          when: inventory_hostname in __restart_balancers and __restart_pause.pause is defined

    - name: Show that nothing was restarted
      ansible.builtin.fail:
        msg: >-
          {{ __restart_leader }} was not restarted, and the pools serve again. The playbook paused {{ __restart_paused | length }} of
          {{ __restart_balancers | length }} balancers ({{ __restart_balancers | join(', ') }}); the messages above name the reason of each other one.
          Then run the playbook again: it continues here.
      when: __restart_wanted and hostvars[__restart_leader].__restart_done.seconds is not defined
      run_once: true
