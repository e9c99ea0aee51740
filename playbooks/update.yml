---
# SPDX-License-Identifier: Apache-2.0
# Packages to their newest versions and settings that wait for a restart, tier by tier, a host at a time, replicas first. Stops at the
# first unhealthy member; run the playbook again to continue. `--tags etcd`, `patroni`, `pgbackrest`, `balancer`, `valkey` for one tier,
# `-e update_packages=false` for restarts alone.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: update

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Fetch the package lists
  hosts: etcd:postgresql:balancer:backup:valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [always]
  tasks:
    - name: Warn about unlogged tables, which a switchover empties
      holdfast.persistence._status:
        query: member
        warn: unlogged_tables
      when: "'postgresql' in group_names and ansible_run_tags | intersect(['all', 'patroni']) | length > 0"

    # A list says what there is, it changes nothing that runs.
    - name: Fetch the package lists
      ansible.builtin.apt:
        update_cache: true
        lock_timeout: 300
      changed_when: false
      when: __options.update_packages

- name: The consensus store
  ansible.builtin.import_playbook: _update/etcd.yml

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml
  tags: [patroni]

- name: PostgreSQL under Patroni
  ansible.builtin.import_playbook: _update/postgresql.yml

- name: Backups
  ansible.builtin.import_playbook: _update/pgbackrest.yml

- name: Routing, pools and the virtual address
  ansible.builtin.import_playbook: _update/balancer.yml

- name: Valkey
  ansible.builtin.import_playbook: _update/valkey.yml

- name: Reboot the hosts that need a reboot
  ansible.builtin.import_playbook: reboot.yml
  tags: [always]
  when: __options.update_reboot == 'auto'
