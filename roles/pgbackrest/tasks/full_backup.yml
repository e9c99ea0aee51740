---
# SPDX-License-Identifier: Apache-2.0
# A repository on the PostgreSQL hosts themselves: each replica would make the primary's backup once more.
- name: full_backup | Ask whether this host's PostgreSQL is the primary
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    query: SELECT pg_is_in_recovery() AS replica
  register: __pgbackrest_role
  when: "'postgresql' in group_names and cluster_plan.pgbackrest.own_repositories | length > 0"

- name: full_backup | Make a full backup in each repository of this host
  ansible.builtin.command:
    argv: [runuser, --user, postgres, --, pgbackrest, "--stanza={{ cluster_plan.name }}", "--repo={{ item }}", --type=full, backup]
    # The user postgres can't enter root's home, where the connection starts.
    chdir: /
  loop: "{{ cluster_plan.pgbackrest.own_repositories }}"
  changed_when: true
  when: "'postgresql' not in group_names or not __pgbackrest_role.query_result[0].replica"
