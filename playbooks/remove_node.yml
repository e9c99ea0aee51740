---
# SPDX-License-Identifier: Apache-2.0
# Takes one host out of the cluster: `-e remove_node_host=NAME`. Where the host is lost, `-e remove_node_dead=true` too. `--tags etcd`,
# `patroni`, `balancer` or `valkey` takes it out of one tier only. Afterwards take it out of the inventory (or of that group).
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: remove_node

- name: Refuse a host that is not in the inventory
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  run_once: true
  tags: [always]
  tasks:
    - name: Refuse without the name of a host
      ansible.builtin.assert:
        that: __options.remove_node_host in groups['all']
        fail_msg: >-
          Nothing was changed. remove_node_host is '{{ __options.remove_node_host }}'.
          This playbook moves data off that host, takes it out of the cluster and deletes the data there.
          Run the playbook again with -e remove_node_host=NAME, one of {{ groups['all'] | sort | join(', ') }}.
        quiet: true

    - name: Refuse a tier that the host is not in
      ansible.builtin.assert:
        that: "'all' in ansible_run_tags or 'host' in ansible_run_tags or ansible_run_tags | intersect(__remove_tags) | length > 0"
        fail_msg: >-
          Nothing was changed. {{ remove_node_host }} is in none of the tiers {{ ansible_run_tags | join(', ') }}; --tags can name
          {{ __remove_tags | join(', ') or 'no tier' }}.
        quiet: true
      vars:
        __remove_tiers: {etcd: [etcd], postgresql: [patroni, pgbackrest], balancer: [balancer, pgbouncer, haproxy], valkey: [valkey], backup: [pgbackrest]}
        __remove_tags: "{{ hostvars[remove_node_host].group_names | select('in', __remove_tiers) | map('extract', __remove_tiers) | flatten | unique }}"

- name: Refuse an inventory that could not be, before anything changes
  ansible.builtin.import_playbook: _remove_node/inventory.yml

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml
  tags: [patroni]

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Refuse what would break a tier, before anything changes
  ansible.builtin.import_playbook: _remove_node/check.yml

- name: Valkey
  ansible.builtin.import_playbook: _remove_node/valkey.yml

- name: PostgreSQL under Patroni
  ansible.builtin.import_playbook: _remove_node/postgresql.yml

- name: The consensus store
  ansible.builtin.import_playbook: _remove_node/etcd.yml

- name: Routing, pools and the virtual address
  ansible.builtin.import_playbook: _remove_node/balancer.yml

- name: The others' configuration follows
  ansible.builtin.import_playbook: _remove_node/reconfigure.yml
  vars:
    __left_out: "{{ ':!' ~ remove_node_host if remove_node_host is defined else '' }}"
