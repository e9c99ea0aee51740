---
# SPDX-License-Identifier: Apache-2.0
# Rebuilds a lost host on a fresh machine of the same name and address: `-e replace_node_host=NAME`. The cluster forgets
# the lost instances, then site.yml builds them anew from the others' data.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: replace_node

- name: Refuse a host that is not in the inventory
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  run_once: true
  tags: [always]
  tasks:
    - name: Refuse without the name of a host
      ansible.builtin.assert:
        that: __options.replace_node_host in groups['all']
        fail_msg: >-
          Nothing was changed. replace_node_host is '{{ __options.replace_node_host }}'.
          This playbook removes that lost host from the cluster and builds a fresh machine of the same name.
          Run the playbook again with -e replace_node_host=NAME, one of {{ groups['all'] | sort | join(', ') }}.
        quiet: true

- name: Refuse a tier that the host is not in
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  run_once: true
  tags: [always]
  tasks:
    - name: Refuse a tier that the host is not in
      ansible.builtin.assert:
        that: ansible_run_tags | intersect(['all', 'host', 'tls'] + __replace_tags) | length > 0
        fail_msg: >-
          Nothing was changed. {{ replace_node_host }} has nothing of {{ ansible_run_tags | join(', ') }}: by --tags what can be rebuilt is
          {{ (['host', 'tls'] + __replace_tags) | join(', ') }}.
        quiet: true
      vars:
        __replace_tiers:
          etcd: [etcd]
          postgresql: [patroni, pgbackrest, backup]
          balancer: [pgbouncer, haproxy]
          valkey: [valkey]
          backup: [pgbackrest, backup]
        __replace_tags: "{{ hostvars[replace_node_host].group_names | select('in', __replace_tiers) | map('extract', __replace_tiers)
          | flatten | unique }}"

- name: Refuse what is not lost, before anything changes
  ansible.builtin.import_playbook: _replace_node/check.yml

- name: Refuse an inventory that could not be built again, before anything changes
  ansible.builtin.import_playbook: preflight.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Valkey forgets the lost instances
  ansible.builtin.import_playbook: _replace_node/valkey.yml

- name: Build the fresh host
  ansible.builtin.import_playbook: site.yml
