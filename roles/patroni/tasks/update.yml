---
# SPDX-License-Identifier: Apache-2.0
- name: update | Check for package updates and processes that need a restart
  holdfast.persistence._package_status:
    programs:
      - {name: patroni.service, packages: "{{ cluster_plan.patroni.packages }}"}
      - {name: postgresql, packages: [], pid_file: "{{ cluster_plan.patroni.data_dir }}/postmaster.pid"}
    upgrades: "{{ __options.update_packages }}"
  register: __patroni_status

- name: update | Verify that the cluster is healthy
  holdfast.persistence.patroni_cluster_info:
    wait: 30
    expect: "{{ cluster_plan.patroni.healthy }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_now
  run_once: true
  # The check runs on one host, but a failure must abort the play on all hosts.
  any_errors_fatal: true

- name: update | Plan the update
  ansible.builtin.set_fact:
    __patroni_update_steps: >-
      {{ __patroni_now.members | holdfast.persistence._patroni_restart_order(
           dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='__patroni_status')))) }}

- name: update | Show the update plan
  ansible.builtin.debug:
    msg: >-
      {{ item.name }}: {{ item.why | join(', ') }} (restarts {{ 'Patroni and PostgreSQL' if item.restart == 'patroni' else 'PostgreSQL'
      }}{{ ', after a switchover with the pools paused' if item.leads else '' }})
  loop: "{{ __patroni_update_steps }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: ansible_check_mode
  run_once: true

- name: update | Update one replica at a time
  ansible.builtin.include_tasks: update_member.yml
  loop: "{{ __patroni_update_steps | rejectattr('leads') }}"
  loop_control:
    loop_var: __patroni_step
    label: "{{ __patroni_step.name }}"
  when: not ansible_check_mode
