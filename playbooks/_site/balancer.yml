---
# SPDX-License-Identifier: Apache-2.0
# Applications connect to PgBouncer, which pools in front of HAProxy, which finds the primary.
- name: Route and pool connections, hold the virtual address
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the role pgbouncer
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbouncer
        rolespec_validate: false
      tags: [pgbouncer]

    - name: Apply the role haproxy
      ansible.builtin.import_role:
        name: holdfast.persistence.haproxy
        rolespec_validate: false
      tags: [haproxy]

# After the pools, which are told of a change: on a new cluster there were none when the databases were made.
- name: Keep the settings of databases and users as declared
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  tasks:
    - name: Keep the settings of databases and users as declared
      ansible.builtin.import_role:
        name: holdfast.persistence.patroni
        tasks_from: settings.yml
