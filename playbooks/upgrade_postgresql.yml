---
# SPDX-License-Identifier: Apache-2.0
# Upgrades the cluster to a new PostgreSQL major version: `-e confirm_upgrade=<cluster_name>`. Use --check to show the plan, any blockers and the expected
# downtime. Rerun the playbook to resume after an interruption.
# Uses pg_upgrade in place if possible, and logical replication otherwise or with `-e upgrade_method=logical`.
# `-e upgrade_action=copy` builds the logical copy and leaves the cutover for a later run.
# `-e upgrade_action=rehearse` tests the upgrade on the backup host using the latest backup. This is required before an in-place upgrade.
# `-e upgrade_action=rollback` rolls back, provided that clients have not written to the new version, or the upgrade used
# `-e upgrade_reverse=true`.
# `-e upgrade_action=cleanup` deletes the old data.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: upgrade_postgresql

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the upgrade prerequisites
  hosts: postgresql:balancer:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: upgrade_postgresql
  tasks:
    - name: Load the cluster variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster

    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Check the preconditions for a new upgrade
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: restart
  when: lookup('holdfast.persistence._stage_variables', 'upgrade_postgresql').checks_preconditions | default(false)

- name: Upgrade or roll back the cluster
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: upgrade_postgresql
    __stage: change_version
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# Once the version is recorded on the hosts, every role generates its configuration for that version.
- name: Record the new version on every host
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Record the new version
      when: &has_version lookup('holdfast.persistence._stage_variables', 'upgrade_postgresql').version is defined
      block:
        - name: Load the cluster variables
          ansible.builtin.import_role:
            name: holdfast.persistence.cluster

        - name: Compute the settings for the active PostgreSQL version
          holdfast.persistence._resolve_inventory:
            variables: {__postgresql_version: "{{ lookup('holdfast.persistence._stage_variables', 'upgrade_postgresql').version | string }}"}
          register: __upgrade_resolved

        - name: Record the PostgreSQL version
          ansible.builtin.include_role:
            name: holdfast.persistence.cluster
            tasks_from: record_host_state.yml
          vars:
            cluster_plan: "{{ __upgrade_resolved.plans[inventory_hostname] }}"
          when: group_names | intersect(['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring']) | length > 0

        - name: Refresh the host facts
          ansible.builtin.include_role:
            name: holdfast.persistence.cluster
            tasks_from: refresh.yml

- name: Configure pgBackRest for the new data directory
  ansible.builtin.import_playbook: _site/pgbackrest.yml
  when: &reconfigures_backups lookup('holdfast.persistence._stage_variables', 'upgrade_postgresql').reconfigures_backups | default(false)

- name: Apply the inventory settings to the cluster
  ansible.builtin.import_playbook: _site/patroni.yml
  when: *has_version

- name: Verify WAL archiving on the new version
  ansible.builtin.import_playbook: _site/archiving.yml
  when: *reconfigures_backups

- name: Start a new backup chain
  hosts: backup:postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Take a full backup
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: full_backup.yml
      when: *reconfigures_backups

- name: Configure backup jobs for the new version
  ansible.builtin.import_playbook: _site/backup_schedule.yml
  when: *reconfigures_backups

- name: Finish the upgrade
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: upgrade_postgresql
    __stage: finish
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
