---
# SPDX-License-Identifier: Apache-2.0
# Generates an inventory from a running cluster, however it was deployed: `-i db1,db2,db3, -e export_inventory_dir=orders`. The hosts are not modified.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: export_inventory

- name: Inspect the cluster
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Check that an output directory is specified
      ansible.builtin.assert:
        that: __options.export_inventory_dir | length > 0
        fail_msg: export_inventory_dir is not set. Specify a new or empty directory with -e export_inventory_dir=DIRECTORY. Nothing was written.
        quiet: true
      run_once: true

    - name: Gather host facts
      holdfast.persistence._host_probe:
      register: __export_probe

    - name: Inspect the running services
      holdfast.persistence._cluster_facts:
        services: "{{ __options.export_inventory_services or omit }}"
        patroni_config: "{{ __options.export_inventory_patroni_config or omit }}"
        valkey_ports: "{{ __options.export_inventory_valkey_ports }}"
        valkey_username: "{{ __options.export_inventory_valkey_user }}"
        valkey_password: "{{ __options.export_inventory_valkey_password or omit }}"
      register: __export_facts

    - name: Write the inventory
      holdfast.persistence._export_inventory:
        folder: "{{ __options.export_inventory_dir }}"
        overwrite: "{{ __options.export_inventory_overwrite }}"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      run_once: true
      register: __export

    - name: Show the items that need review
      ansible.builtin.debug:
        msg: >-
          {{ ['Wrote the inventory to ' ~ __export.folder ~ '. Its README.md lists the settings that were not exported.']
             + __export.notes | selectattr('kind', 'in', ['secret', 'decide']) | map(attribute='text') }}
      run_once: true
