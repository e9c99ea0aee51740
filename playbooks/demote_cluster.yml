---
# SPDX-License-Identifier: Apache-2.0
# The site that leads follows another one: `-e confirm_demote=<cluster_name>`, with `patroni_standby_cluster` in the inventory.
# Nobody takes writes from then on, until promote_cluster.yml of the other site. With --check it only says what it would do.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: demote_cluster

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Demote the cluster to a standby
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: _common/tasks/find_leader.yml

    - name: Refuse without a leader, without somebody to follow, and without a confirmation
      ansible.builtin.assert:
        that:
          - __asked_patroni.result.leader | default('') in ansible_play_hosts
          - __asked_patroni.result.standby or cluster_plan.patroni.standby_cluster.host is defined
          - __asked_patroni.result.standby or ansible_check_mode or __options.confirm_demote == cluster_plan.name
        fail_msg: >-
          Nothing was changed. The leader is '{{ __asked_patroni.result.leader | default('') }}';
          the hosts that answer are {{ ansible_play_hosts | join(', ') }};
          patroni_standby_cluster.host is '{{ cluster_plan.patroni.standby_cluster.host | default('') }}', confirm_demote '{{ __options.confirm_demote }}'.
          This playbook ends all writes of the cluster '{{ cluster_plan.name }}'.
          Declare in patroni_standby_cluster which server the cluster is to follow, then run
          the playbook again with: -e confirm_demote={{ cluster_plan.name }}
        quiet: true
      run_once: true

    - name: Check the other site, wait for replication, and demote
      holdfast.persistence._patroni_standby:
        state: standby
        upstream: "{{ {'port': cluster_plan.ports.postgresql} | combine(cluster_plan.patroni.standby_cluster) }}"
        rewind_password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password) }}"
        port: "{{ cluster_plan.ports.postgresql }}"
      register: __role_change
      when: inventory_hostname == __asked_patroni.result.leader

    - name: Wait until every member replicates
      holdfast.persistence.patroni_cluster_info:
        wait: 120
        expect:
          members: "{{ groups['postgresql'] }}"
        unit: patroni.service
      when: __role_change is changed and not ansible_check_mode

    - name: Drop the logical slots, which a standby cluster does not advance
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: slots.yml
      when: cluster_plan.patroni.logical_slots | length > 0

    - name: Report the result
      ansible.builtin.debug:
        msg: "{{ __role_change.msg }}"
      when: inventory_hostname == __asked_patroni.result.leader
