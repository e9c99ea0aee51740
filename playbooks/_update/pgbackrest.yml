---
# SPDX-License-Identifier: Apache-2.0
# pgBackRest requires the same version on all hosts, so they are updated together. PostgreSQL retries any WAL archiving that fails in the meantime.
- name: Update pgBackRest
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [pgbackrest]
  tasks:
    - name: Update pgBackRest
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: update.yml
      when: cluster_plan.archiving
