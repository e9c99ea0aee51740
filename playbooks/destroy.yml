---
# SPDX-License-Identifier: Apache-2.0
# Destroys the cluster and its data; see specs/destroy.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: destroy

- name: Check that no other cluster uses the repositories
  ansible.builtin.import_playbook: _common/check_destinations.yml
  vars:
    __destination_checks: [deletion]
  when: __options.destroy_repositories

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Destroy the cluster
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  roles:
    - role: holdfast.persistence.cluster
  pre_tasks:
    - name: Require confirmation
      ansible.builtin.assert:
        that: __options.confirm_destroy == cluster_plan.name
        fail_msg: >-
          Nothing was changed. This playbook deletes all {{ 'Valkey ' if __options.destroy_scope == 'valkey' else '' }}data in the cluster
          '{{ cluster_plan.name }}' on {{ ansible_play_hosts_all | join(', ') }}. To confirm, rerun the playbook with
          -e confirm_destroy={{ cluster_plan.name }} (the current value is '{{ __options.confirm_destroy }}').
        quiet: true
      run_once: true
      any_errors_fatal: true

    - name: Check that all hosts are up before deleting secrets or repositories
      ansible.builtin.assert:
        that: not (cluster_plan.hosts_down and (__options.destroy_secrets or __options.destroy_repositories))
        fail_msg: >-
          Nothing was changed. destroy_secrets and destroy_repositories require all hosts to be online. Start the hosts listed in cluster_hosts_down
          ({{ cluster_plan.hosts_down | join(', ') }}) or remove them from the inventory.
        quiet: true
      run_once: true
      any_errors_fatal: true

    - name: Check that Valkey can be removed separately
      ansible.builtin.assert:
        that:
          - cluster_plan.groups.valkey | length > 0
          - not (__options.destroy_secrets or __options.destroy_repositories or __options.destroy_packages)
        fail_msg: >-
          Nothing was changed. destroy_scope=valkey requires hosts in the valkey group
          and cannot be combined with destroy_secrets, destroy_repositories or destroy_packages.
        quiet: true
      run_once: true
      any_errors_fatal: true
      when: __options.destroy_scope == 'valkey'
  tasks:
    # The two modes have different instances, so some would be left running.
    - name: Check that valkey_mode matches the installed mode
      ansible.builtin.assert:
        that: __other_mode not in cluster_probe.valkey_dirs | map(attribute='owner')
        fail_msg: Nothing was changed. Valkey is installed in {{ __other_mode }} mode. Rerun the playbook with -e valkey_mode={{ __other_mode }}.
        quiet: true
      vars:
        __other_mode: "{{ 'cluster' if cluster_plan.valkey.mode == 'replication' else 'replication' }}"
      any_errors_fatal: true
      when: "'valkey' in group_names"

    - name: Show what will be deleted
      ansible.builtin.include_tasks: "_destroy/tasks/{{ __options.destroy_scope }}.yml"
      args:
        apply:
          check_mode: true
          diff: true
      when: not ansible_check_mode

    - name: Delete services, configuration and data
      ansible.builtin.include_tasks: "_destroy/tasks/{{ __options.destroy_scope }}.yml"

    - name: Remove the packages
      ansible.builtin.apt:
        name: "{{ cluster_plan.host.removable_packages }}"
        state: absent
        purge: true
      when: __options.destroy_packages

    - name: Delete the secret store on the hosts
      holdfast.persistence._service:
        absent_paths: "{{ cluster_plan.secrets.host_paths }}"
      when: __options.destroy_secrets

    - name: Delete the secrets on the controller
      ansible.builtin.file:
        path: "{{ cluster_plan.secrets_dir }}"
        state: absent
      delegate_to: localhost
      vars:
        ansible_become: false
      run_once: true
      when: __options.destroy_secrets
