---
# SPDX-License-Identifier: Apache-2.0
# These services store peer addresses in their own state, so updating the configuration is not enough.
- name: Reconfigure Patroni with the new addresses
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Update the Patroni member addresses
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: renumber.yml

- name: Reconfigure Valkey with the new addresses
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Update the Valkey node addresses
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: renumber.yml

- name: Reconfigure pgBackRest with the new addresses
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Update the pgBackRest server addresses
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: renumber.yml
