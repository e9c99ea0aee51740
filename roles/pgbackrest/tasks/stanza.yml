---
# SPDX-License-Identifier: Apache-2.0
# On PostgreSQL hosts only for the repositories that no backup host has, and only where the primary is.
- name: stanza | Create the stanza in every repository
  holdfast.persistence.pgbackrest_stanza:
    stanza: "{{ cluster_name }}"
    repositories: "{{ __pgbackrest_own }}"
    postgresql_version: "{{ cluster_platform.postgresql.version | string }}"
    # A restore can bring back a cluster that a newer one had replaced in the stanza.
    new_cluster: "{{ cluster_name in [__options.confirm_new_cluster | default(''), __options.confirm_restore | default('')] }}"
    port: "{{ cluster_ports.postgresql }}"
    primary_only: "{{ 'postgresql' in group_names }}"
  when:
    - cluster_archiving
    - __pgbackrest_own | length > 0
