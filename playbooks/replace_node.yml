---
# SPDX-License-Identifier: Apache-2.0
# Rebuilds a lost host on a fresh machine of the same name and address: `-e replace_node_host=NAME`. The cluster forgets
# the lost instances, then site.yml builds them anew from the others' data.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: replace_node

- name: Refuse what is not lost, before anything changes
  ansible.builtin.import_playbook: _replace_node/check.yml

- name: Refuse an inventory that could not be built again, before anything changes
  ansible.builtin.import_playbook: _common/preflight.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Valkey forgets the lost instances
  ansible.builtin.import_playbook: _replace_node/valkey.yml

- name: Build the fresh host
  ansible.builtin.import_playbook: site.yml
