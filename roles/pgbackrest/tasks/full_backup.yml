---
# SPDX-License-Identifier: Apache-2.0
# __pgbackrest_expire_others: if defined, all earlier backups are deleted once the new one is complete.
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
    cmd: >-
      runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --repo={{ item }} --type=full
      {{ '--expire-auto --repo{0}-retention-full=1 --repo{0}-retention-full-type=count'.format(item) if __pgbackrest_expire_others is defined else '' }}
      {{ cluster_plan.pgbackrest.without_down | map('quote') | join(' ') }} backup
    # The user postgres can't enter root's home, where the connection starts.
    chdir: /
  loop: "{{ cluster_plan.pgbackrest.own_repositories }}"
  changed_when: true
  when: "'postgresql' not in group_names or not __pgbackrest_role.query_result[0].replica"
