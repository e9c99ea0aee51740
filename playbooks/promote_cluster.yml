---
# SPDX-License-Identifier: Apache-2.0
# A standby cluster becomes the site that leads: `-e confirm_promote=<cluster_name>`. With --check it only says what it would do.
# Take `patroni_standby_cluster` out of the inventory afterwards. Nothing is done where this site leads already.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: promote_cluster

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Promote the standby cluster
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: _common/tasks/find_leader.yml

    - name: Refuse without a leader that can be reached, and without a confirmation
      ansible.builtin.assert:
        that:
          - __asked_patroni.result.leader | default('') in ansible_play_hosts
          - not __asked_patroni.result.standby or ansible_check_mode or __options.confirm_promote == cluster_plan.name
        fail_msg: >-
          Nothing was changed. The leader is '{{ __asked_patroni.result.leader | default('') }}';
          the hosts that answer are {{ ansible_play_hosts | join(', ') }};
          confirm_promote is '{{ __options.confirm_promote }}'. This playbook makes the standby cluster take writes. Make sure that the site that
          led is off or demoted (demote_cluster.yml), then run this playbook again with: -e confirm_promote={{ cluster_plan.name }}
        quiet: true
      run_once: true

    - name: Check the other site, wait for replication, and promote
      holdfast.persistence._patroni_standby:
        state: primary
        beside_primary: "{{ __options.promote_beside_primary }}"
        wait: "{{ __options.promote_wait }}"
        rewind_password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password) }}"
        port: "{{ cluster_plan.ports.postgresql }}"
      register: __role_change
      when: inventory_hostname == __asked_patroni.result.leader

    - name: Create the logical slots
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: slots.yml
      when: cluster_plan.patroni.logical_slots | length > 0

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __role_change.msg }}"
      when: inventory_hostname == __asked_patroni.result.leader
