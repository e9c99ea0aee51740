---
# SPDX-License-Identifier: Apache-2.0
# Takes one host out of the cluster: `-e remove_node_host=NAME`. Where the host is lost, `-e remove_node_dead=true` too. `--tags etcd`,
# `patroni`, `balancer` or `valkey` takes it out of one tier only. Afterwards take it out of the inventory (or of that group).
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: remove_node
    # The inventory that would remain is validated before any host is contacted.
    __identify: false

- name: Refuse an inventory that could not be, before anything changes
  ansible.builtin.import_playbook: _remove_node/inventory.yml

- name: Identify the hosts
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: remove_node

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
