---
# SPDX-License-Identifier: Apache-2.0
# Users of applications that are gone can't log in any more. They stay, as they may own data.
- name: retire | Look for users of applications that are gone
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    query: SELECT rolname AS name FROM pg_catalog.pg_roles WHERE rolcanlogin AND rolname = ANY (string_to_array(%(names)s, ','))
    named_args:
      names: "{{ cluster_plan.applications.retired_users | join(',') }}"
  register: __patroni_retired
  when: __patroni_cluster.leader | default('') == inventory_hostname and not __patroni_cluster.standby

- name: retire | Lock the users of applications that are gone
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    query: ALTER ROLE "{{ item }}" NOLOGIN PASSWORD NULL
  loop: "{{ __patroni_retired.query_result | default([]) | map(attribute='name') }}"

# Once nobody can come back, and of all of them: a killed run may have locked some before. Check mode takes back what a statement writes, but
# an ended session stays ended.
- name: retire | End the sessions of applications that are gone
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    query: SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE usename = ANY (string_to_array(%(names)s, ','))
    named_args:
      names: "{{ cluster_plan.applications.retired_users | join(',') }}"
  register: __patroni_ended
  changed_when: __patroni_ended.rowcount > 0
  when: __patroni_retired.query_result is defined and not ansible_check_mode
