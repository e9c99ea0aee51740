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
  holdfast.persistence._pgbackrest_backup:
    stanza: "{{ cluster_plan.name }}"
    repositories: "{{ cluster_plan.pgbackrest.own_repositories }}"
    arguments: "{{ cluster_plan.pgbackrest.without_down }}"
    expire_others: "{{ __pgbackrest_expire_others is defined }}"
    timeout: "{{ __options.restore_timeout | default(omit) }}"
  when: cluster_plan.pgbackrest.own_repositories | length > 0 and ('backup' in group_names or not __pgbackrest_in_recovery.value)
