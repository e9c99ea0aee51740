---
# SPDX-License-Identifier: Apache-2.0
# Among the PostgreSQL hosts outside the backup group, only the primary creates the stanza, and only in repositories that no backup host manages.
- name: create_stanza | Create the stanza in every repository
  holdfast.persistence.pgbackrest_stanza:
    stanza: "{{ cluster_plan.name }}"
    repositories: "{{ cluster_plan.pgbackrest.own_repositories }}"
    postgresql_version: "{{ cluster_plan.platform.postgresql.version | string }}"
    # A restore, or the rollback of a major upgrade, can bring back a cluster that a newer one had replaced in the stanza.
    new_cluster: >-
      {{ cluster_plan.name in [__options.confirm_new_cluster | default(''), __options.confirm_restore | default('')]
         or __options.upgrade_action | default('') == 'rollback' }}
    addresses: "{{ cluster_plan.pgbackrest.addresses }}"
    port: "{{ cluster_plan.ports.postgresql }}"
    primary_only: "{{ 'backup' not in group_names }}"
  # pgBackRest locks the stanza on every host that it contacts.
  throttle: 1
  when: cluster_plan.pgbackrest.available and cluster_plan.pgbackrest.own_repositories | length > 0
