---
# SPDX-License-Identifier: Apache-2.0
# Upgrades all hosts to the next Debian release: `-e upgrade_to=trixie`. Hosts are drained, upgraded, rebooted and returned to service one at a time. The
# PostgreSQL major version does not change; upgrade it afterward with upgrade_postgresql.yml.
# Use --check for a dry run. Rerun the playbook to resume after an interruption.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: upgrade_release

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Repair packages after an interrupted upgrade
  ansible.builtin.import_playbook: _upgrade_release/repair_packages.yml

- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __skipped_rules: [postgresql_release_mixed, pgbackrest_release]

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: roll
    # This playbook completes the installation on a host where it was interrupted.
    __exempt_members: >-
      {{ groups['postgresql'] | default([]) | map('extract', hostvars) | selectattr('__release_marker.stat.exists') | map(attribute='inventory_hostname') }}

- name: Perform a rolling OS upgrade
  hosts: &hosts "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  roles:
    - role: holdfast.persistence.cluster
  vars:
    __operation: upgrade_release
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Switch over to an upgraded member
  ansible.builtin.import_playbook: switchover.yml
  when: lookup('holdfast.persistence._stage_variables', 'upgrade_release').needs_switchover | default(false)

- name: Upgrade the former primary and pgBackRest
  hosts: *hosts
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: upgrade_release
    __stage: primary
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Apply the configuration for the new release
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode
