---
# SPDX-License-Identifier: Apache-2.0
# Configures pgBackRest and its servers on the PostgreSQL and backup hosts. Runs before PostgreSQL starts so that the first WAL segment can be archived.
# Does nothing if no repository is configured.
- name: Configure pgBackRest
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    # This needs the packages, and must precede the first write to a bucket.
    - name: Verify the object locks
      holdfast.persistence._status:
        destinations: [locks]
      when: cluster_plan.checks.queries.destinations.locked_buckets | default([]) | length > 0 and not ansible_check_mode
      any_errors_fatal: true
      tags: [pgbackrest, backup]

    - name: Apply the pgbackrest role
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        rolespec_validate: false
      tags: [pgbackrest]
