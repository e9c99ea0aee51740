---
# SPDX-License-Identifier: Apache-2.0
# Writes inventory.yml and ansible.cfg for the given hosts to the current directory. It is the only playbook that needs no inventory.
- name: Validate playbook variables
  hosts: localhost
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Validate variable names and types
      holdfast.persistence._init:
        step: validate
      register: __init

    - name: Add the hosts
      ansible.builtin.add_host:
        name: "{{ item.key }}"
        groups: __init
        ansible_host: "{{ item.value.ansible_host }}"
        ansible_port: "{{ item.value.ansible_port | default(omit) }}"
        ansible_connection: "{{ item.value.ansible_connection | default(omit) }}"
        ansible_python_interpreter: /usr/bin/python3
      loop: "{{ __init.hosts | dict2items }}"
      loop_control:
        label: "{{ item.key }}"
      # The hosts exist only in memory, for this run.
      changed_when: false

- name: Inspect the hosts and write the inventory
  hosts: __init
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Inspect the host
      holdfast.persistence._host_probe:
        check_packages: false
      register: __init_probe

    - name: Write the inventory and the Ansible configuration
      holdfast.persistence._init:
        step: write
      register: __init_written
      run_once: true

    - name: Summarize the inventory
      ansible.builtin.debug:
        msg: "{{ __init_written.msg }}"
      run_once: true
