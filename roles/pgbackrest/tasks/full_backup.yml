---
# SPDX-License-Identifier: Apache-2.0
# __pgbackrest_expire_others: if defined, all earlier backups are deleted once the new one is complete.
# If the repository is on the PostgreSQL hosts, skip the replicas, which would duplicate the primary's backup.
- name: full_backup | Check whether this host is the primary
  holdfast.persistence._postgresql_query:
    login_port: "{{ cluster_plan.ports.postgresql }}"
    query: SELECT pg_is_in_recovery()
  register: __pgbackrest_in_recovery
  when: "'backup' not in group_names and cluster_plan.pgbackrest.own_repositories | length > 0"

- name: full_backup | Take a full backup in each of the host's repositories
  ansible.builtin.command:
    cmd: >-
      runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --repo={{ item }} --type=full
      {{ '--expire-auto --repo{0}-retention-full=1 --repo{0}-retention-full-type=count'.format(item) if __pgbackrest_expire_others is defined else '' }}
      {{ cluster_plan.pgbackrest.without_down | map('quote') | join(' ') }} backup
    # The connection starts in root's home directory, which the postgres user cannot access.
    chdir: /
  loop: "{{ cluster_plan.pgbackrest.own_repositories }}"
  register: __pgbackrest_backup
  # pgBackRest does not wait for its lock, which a scheduled backup or expiry may hold.
  until: __pgbackrest_backup is succeeded or 'unable to acquire lock' not in __pgbackrest_backup | string
  retries: "{{ [__options.restore_timeout | default(3600) // 10, 1] | max }}"
  delay: 10
  changed_when: true
  when: "'backup' in group_names or not __pgbackrest_in_recovery.value"
