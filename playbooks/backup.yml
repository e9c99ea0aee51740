---
# SPDX-License-Identifier: Apache-2.0
# Back up now: every engine, one set, one id in the catalogue. `-e backup_type=` full, diff or incr for PostgreSQL (default full).
# `-e backup_engines=postgresql,logical,valkey` narrows it, `-e backup_upload=true` carries the set off site as well.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: backup

- name: Back up now
  hosts: "backup:postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Select the engines that this host backs up
      ansible.builtin.set_fact:
        __backup_now_engines: "{{ cluster_plan.backup.engines | intersect(__options.backup_engines or cluster_plan.backup.engines) }}"

    - name: Refuse what no host backs up
      ansible.builtin.assert:
        that:
          - __backup_now_all | length > 0
          - __options.backup_engines | difference(__backup_now_all) | length == 0
        fail_msg: >-
          Nothing was backed up. Requested: {{ __options.backup_engines | join(', ') or 'every engine' }}; the hosts can back up
          {{ __backup_now_all | join(', ') or 'none' }}. PostgreSQL needs pgbackrest_repositories or a host in the group backup; its dumps and
          Valkey need a host in the group backup.
        quiet: true
      vars:
        __backup_now_all: "{{ ansible_play_hosts | map('extract', hostvars, '__backup_now_engines') | flatten | unique }}"
      run_once: true

    - name: Give the set an id
      ansible.builtin.command:
        argv: [date, --utc, +%Y%m%dT%H%M%SZ]
      register: __backup_now_stamp
      run_once: true
      changed_when: false
      check_mode: false

    - name: Back up every engine of this host
      holdfast.persistence._backup_command:
        arguments: "{{ ['now', '--set', __backup_now_stamp.stdout, '--type', __options.backup_type, '--engines', __backup_now_engines | join(',')]
          + (['--upload'] if __options.backup_upload and cluster_plan.backup.stores_files else [])
          + (['--expire-protected'] if __options.confirm_expire == cluster_plan.name else []) }}"
      register: __program_result
      when:
        - __backup_now_engines | length > 0
        - not ansible_check_mode

    - name: Show which backups were made
      ansible.builtin.debug:
        msg: "{{ __program_result.output }}"
      when: __program_result.output is defined

    - name: Show which backups would be made
      ansible.builtin.debug:
        msg: "Would back up {{ __backup_now_engines | join(', ') }}."
      when: ansible_check_mode and __backup_now_engines | length > 0

    - name: Fail where no host has made anything
      ansible.builtin.assert:
        that: ansible_play_hosts | map('extract', hostvars, '__program_result') | select('changed') | length > 0
        fail_msg: >-
          Nothing was backed up: each of {{ ansible_play_hosts | join(', ') }} left the backup to the primary, and none of them is the primary.
          Find out who leads (status.yml), then run this playbook again.
        quiet: true
      run_once: true
      # A host that failed has said why.
      when: not ansible_check_mode and ansible_play_hosts == ansible_play_hosts_all
