---
# SPDX-License-Identifier: Apache-2.0
# __patroni_retiring: users of removed applications. They are locked instead of dropped, because they may own data.
- name: lock_users | Lock or remove users and terminate their sessions
  module_defaults:
    holdfast.persistence._postgresql_retire:
      locked: "{{ cluster_plan.patroni.locked_users }}"
      retired: "{{ __patroni_retiring | default([]) }}"
      absent: "{{ cluster_plan.patroni.absent_users }}"
      login_port: "{{ cluster_plan.ports.postgresql }}"
      pools: "{{ cluster_plan.patroni.pools | combine({'password': lookup('holdfast.persistence._secret_value', cluster_plan.pgbouncer_console_password)}) }}"
  when: __patroni_cluster.leader is defined and not __patroni_cluster.standby
  block:
    - name: lock_users | Lock or remove the users on the primary
      holdfast.persistence._postgresql_retire:
      register: __patroni_retired
      when: __patroni_cluster.leader == inventory_hostname

    - name: lock_users | Terminate the sessions on the replicas
      holdfast.persistence._postgresql_retire:
      when: __patroni_cluster.leader != inventory_hostname

    # A user created later with the same name must not inherit the old password.
    - name: lock_users | Delete the generated passwords of dropped users
      holdfast.persistence._secret_store:
        step: delete
        names: "{{ ['postgresql_user_'] | product(cluster_plan.patroni.absent_users, ['', '.next', '.previous']) | map('join') }}"
      when: __patroni_cluster.leader == inventory_hostname and cluster_plan.patroni.absent_users | length > 0
