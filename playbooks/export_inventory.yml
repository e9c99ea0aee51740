---
# SPDX-License-Identifier: Apache-2.0
# The inventory that would keep a running cluster, whoever made it: `-i db1,db2,db3, -e export_inventory_dir=orders`. Hosts are only read.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: export_inventory

- name: Read the cluster
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Refuse to write nowhere
      ansible.builtin.assert:
        that: __options.export_inventory_dir | length > 0
        fail_msg: >-
          export_inventory_dir is not given, so there is no place for the inventory. Give a folder that is empty or not there yet:
          -e export_inventory_dir=FOLDER
        quiet: true
      run_once: true

    - name: Look at the host
      holdfast.persistence._host_probe:
      register: __export_probe

    - name: Look at what runs there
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

    - name: Show what has to be decided
      ansible.builtin.debug:
        msg: >-
          {{ ['The inventory is ' ~ __export.folder ~ ', its README.md says what it does not keep.']
             + __export.notes | selectattr('kind', 'in', ['secret', 'decide']) | map(attribute='text') }}
      run_once: true
