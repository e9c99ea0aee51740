---
# SPDX-License-Identifier: Apache-2.0
# Backs up PostgreSQL and Valkey as one backup set; see specs/backup.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: backup

- name: Take an on-demand backup
  hosts: "backup:postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Select the backups to take on this host
      ansible.builtin.set_fact:
        __backup_now_engines: "{{ cluster_plan.backup.engines | intersect(__options.backup_engines or cluster_plan.backup.engines) }}"

    - name: Check that the requested backups are configured
      ansible.builtin.assert:
        that:
          - __backup_now_all | length > 0
          - __options.backup_engines | difference(__backup_now_all) | length == 0
        fail_msg: >-
          Nothing was backed up. You requested {{ __options.backup_engines | join(', ') or 'all backups' }}. Configured backups:
          {{ __backup_now_all | join(', ') or 'none' }}. Physical PostgreSQL backups require
          pgbackrest_repositories or a host in the backup group. Logical dumps and Valkey backups require such a host, backup_offsite or backup_dir.
        quiet: true
      vars:
        __backup_now_all: "{{ ansible_play_hosts | map('extract', hostvars, '__backup_now_engines') | flatten | unique }}"
      run_once: true

    - name: Check that the backups can be uploaded
      ansible.builtin.assert:
        that: ansible_play_hosts | map('extract', hostvars, ['cluster_plan', 'backup', 'has_offsite']) is any
        fail_msg: >-
          Nothing was backed up. backup_upload requires a target in backup_offsite and the host that takes the dumps.
          Define a target and run the playbook without --limit, or remove backup_upload.
        quiet: true
      run_once: true
      when: __options.backup_upload

    - name: Generate the backup set ID
      ansible.builtin.command:
        argv: [date, --utc, +%Y%m%dT%H%M%SZ]
      register: __backup_now_stamp
      run_once: true
      changed_when: false
      check_mode: false

    - name: Take the requested backups
      holdfast.persistence._backup_command:
        arguments: "{{ ['now', '--set', __backup_now_stamp.stdout, '--type', __options.backup_type, '--engines', __backup_now_engines | join(',')]
          + ['--timeout', __options.backup_timeout]
          + (['--upload'] if __options.backup_upload and cluster_plan.backup.has_offsite else [])
          + (['--expire-protected'] if __options.confirm_expire == cluster_plan.name else []) }}"
        identity: [now, "{{ __options.backup_type }}", "{{ __backup_now_engines | sort }}", "{{ __options.backup_upload }}", "{{ __options.confirm_expire }}"]
      register: __program_result
      when:
        - __backup_now_engines | length > 0
        - not ansible_check_mode

    - name: Show the completed backups
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
      when: __program_result.output is defined

    - name: Summarize the backups
      ansible.builtin.debug:
        msg: >-
          Backup set {{ __program_result.output.set }} on {{ inventory_hostname }}:
          {{ __program_result.output.made.values() | rejectattr('skipped') | map(attribute='message') | join('; ') }}.
      when: __program_result.output is defined and not __program_result.output.skipped

    - name: Show the planned backups
      ansible.builtin.debug:
        msg: "Would back up {{ __backup_now_engines | join(', ') }}."
      when: ansible_check_mode and __backup_now_engines | length > 0

    # Only physical backups can be skipped, because they are taken on the primary or on the repository's host.
    - name: Verify that a physical backup was taken
      ansible.builtin.assert:
        that: ansible_play_hosts | map('extract', hostvars, '__program_result') | map(attribute='output.made.pgbackrest.skipped', default=true) is not all
        fail_msg: >-
          PostgreSQL has no new physical backup, because none of the selected hosts ({{ ansible_play_hosts | join(', ') }}) could take one.
          Include the primary and the backup hosts in the run. A backup host needs a repository of type host, s3, azure or sftp.
        quiet: true
      run_once: true
      when:
        # A failed host has already reported its error.
        - not ansible_check_mode and ansible_play_hosts == ansible_play_hosts_all
        - "'postgresql' in ansible_play_hosts | map('extract', hostvars, '__backup_now_engines') | flatten"
