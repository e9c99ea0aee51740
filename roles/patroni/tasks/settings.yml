---
# SPDX-License-Identifier: Apache-2.0
# A server connection keeps the settings that it started with, so a change reaches clients only through new connections.
- name: settings | Apply the settings of databases and users, and renew the pools' connections
  holdfast.persistence.postgresql_session_defaults:
    databases: "{{ cluster_plan.patroni.database_settings }}"
    roles: "{{ cluster_plan.patroni.role_settings }}"
    login_port: "{{ cluster_plan.ports.postgresql }}"
    pools: >-
      {{ cluster_plan.patroni.pools | combine({'password': lookup('holdfast.persistence._reveal', cluster_plan.pgbouncer_console_password)})
         if cluster_plan.groups.balancer else omit }}
  # Without the primary, the replicas check that nothing would change.
  when:
    - __patroni_cluster.leader is defined and not __patroni_cluster.standby
    - __patroni_cluster.leader not in ansible_play_hosts | difference([inventory_hostname])
