---
# SPDX-License-Identifier: Apache-2.0
# How each application connects, in a folder on this machine: settings for its drivers, and its certificate. Nothing changes on any host.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: endpoints

- name: Write how applications connect
  hosts: "postgresql:valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Find a host to log in from
      ansible.builtin.import_tasks: _common/tasks/find_host.yml
      vars:
        __find_among: "{{ (groups['postgresql'] | default([]) + groups['valkey'] | default([])) | unique | reject('in', cluster_plan.hosts_down) }}"

    - name: Log in as the applications do, and write how
      holdfast.persistence._endpoints:
        names: "{{ __options.endpoints_applications }}"
        dest: "{{ __options.endpoints_dir }}"
        path: "{{ __options.endpoints_path }}"
        ca_cert: "{{ cluster_plan.ca_cert }}"
        client_cert: "{{ cluster_plan.tls_dir }}/{{ 'postgresql' if __found_host in groups['postgresql'] | default([]) else 'valkey' }}.pem"
      delegate_to: "{{ __found_host }}"
      register: __endpoints
      run_once: true

    - name: Show where the settings are
      ansible.builtin.debug:
        msg: "{{ __endpoints.folders }}"
      run_once: true
