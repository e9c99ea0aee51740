---
# SPDX-License-Identifier: Apache-2.0
- name: update | Look at the packages, and at the programs that run
  holdfast.persistence._package_status:
    programs:
      - {name: patroni.service, packages: "{{ cluster_plan.patroni.packages }}"}
      - {name: postgresql, packages: [], pid_file: "{{ cluster_plan.patroni.data_dir }}/postmaster.pid"}
    upgrades: "{{ __options.update_packages }}"
  register: __patroni_status

- name: update | Begin only while the cluster is healthy
  holdfast.persistence.patroni_cluster_info:
    wait: 30
    expect: "{{ cluster_plan.patroni.healthy }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_now
  run_once: true
  # One host asks for all; its failure must end the play for all.
  any_errors_fatal: true

- name: update | Remember the steps
  ansible.builtin.set_fact:
    __patroni_update_steps: >-
      {{ __patroni_now.members | holdfast.persistence._patroni_restart_order(
           dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='__patroni_status')))) }}

- name: update | Show which members are updated, in this order, and why
  ansible.builtin.debug:
    msg: >-
      {{ item.name }}: {{ item.why | join(', ') }} (restarts {{ 'Patroni and PostgreSQL' if item.restart == 'patroni' else 'PostgreSQL'
      }}{{ ', after a replica has taken over while the pools wait' if item.leads else '' }})
  loop: "{{ __patroni_update_steps }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: ansible_check_mode
  run_once: true

- name: update | Update one replica after the other, and stop at the first that does not come back
  ansible.builtin.include_tasks: update_member.yml
  loop: "{{ __patroni_update_steps | rejectattr('leads') }}"
  loop_control:
    loop_var: __patroni_step
    label: "{{ __patroni_step.name }}"
  when: not ansible_check_mode
