---
# SPDX-License-Identifier: Apache-2.0
# The primary restarts in place while the pools wait. Each balancer ends its pause by itself, whatever becomes of this playbook.
- name: Restart the primary while the pools wait
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  vars:
    __restart: "{{ lookup('holdfast.persistence._decide', 'primary_restart') }}"
  tasks:
    - name: Restart the primary behind paused pools
      block:
        - name: Pause the pools
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: paused
            hold: "{{ __restart.hold }}"
            pause_timeout: "{{ __restart.pause_timeout }}"
          register: __restart_pause
          when: "'pause' in __restart.steps"

        - name: Restart PostgreSQL
          holdfast.persistence.patroni_member:
            state: restarted
            pending: true
          register: __restart_done
          when: "'restart' in __restart.steps"
      always:
        - name: Resume the pools
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: resumed
          when: "'resume' in __restart.steps"

    - name: Show that nothing was restarted
      ansible.builtin.fail:
        msg: "{{ __restart.failure }}"
      when: "'fail' in __restart.steps"
      run_once: true
