---
# SPDX-License-Identifier: Apache-2.0
# New passwords in place of the generated ones, without a dropped connection: both are valid until
# `-e rotate_passwords_finish=true`, to be run when all applications have the new ones. Safe to interrupt; run it again.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: rotate_passwords

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Only prepare the rotation while a host is down
  ansible.builtin.import_playbook: _rotate_passwords/prepare.yml

- name: PostgreSQL, PgBouncer and etcd
  ansible.builtin.import_playbook: _rotate_passwords/postgresql.yml
  when: groups['__left_out'] is not defined

- name: Valkey
  ansible.builtin.import_playbook: _rotate_passwords/valkey.yml
  when: groups['__left_out'] is not defined

- name: Metrics are read with the new passwords
  ansible.builtin.import_playbook: _site/monitoring.yml
  # Whichever engine's passwords change: metrics would be refused once the old ones end.
  tags: [postgresql, valkey]

- name: Secrets that hosts keep for a lost controller
  ansible.builtin.import_playbook: _site/record_state.yml
