---
# SPDX-License-Identifier: Apache-2.0
# Another member leads; clients behind PgBouncer wait for it and see no error.
# `-e switchover_candidate=node2` names the new leader, `-e switchover_other_zone=true` wants it in another zone.
# Each balancer ends its pause by itself, so that pools resume whatever becomes of this playbook.
# `-e switchover_engine=valkey` promotes a Valkey replica instead.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: switchover

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml
  when: __options.switchover_engine == 'postgresql'

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Switch PostgreSQL over
  ansible.builtin.import_playbook: _switchover/postgresql.yml
  when: __options.switchover_engine == 'postgresql'

- name: Switch Valkey over
  ansible.builtin.import_playbook: _switchover/valkey.yml
  when: __options.switchover_engine == 'valkey'
