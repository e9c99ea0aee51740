---
# SPDX-License-Identifier: Apache-2.0
# Rebuilds the whole cluster on empty hosts from its backups; see docs/disaster_recovery.md.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: disaster_recovery

- name: Validate the hosts
  hosts: &managed "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Read the secret store from the backups
  ansible.builtin.import_playbook: _common/download_secrets.yml
  vars:
    # A preview has not copied the earlier state, which may be the only one that has the store.
    __require_passphrases: "{{ not ansible_check_mode or __options.restore_repository_time == '' }}"

- name: Validate the inventory
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __skipped_rules: "{{ lookup('holdfast.persistence._stage_variables', 'disaster_recovery').skip_rules }}"

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Validate the backups
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: check_backups
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Verify the backup passphrases
  ansible.builtin.import_playbook: _common/check_destinations.yml
  vars:
    # The restore checks for another primary, and the off-site targets are taken over.
    __destination_checks: [passphrases]

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Install packages and certificates
  ansible.builtin.import_playbook: _site/host.yml

- name: Deploy etcd
  ansible.builtin.import_playbook: _site/etcd.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure
  when: not ansible_check_mode

- name: Configure pgBackRest
  ansible.builtin.import_playbook: _site/pgbackrest.yml

- name: Prepare the backup host
  hosts: backup:postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    # A job could back up the empty Valkey cluster, or expire a backup that is needed.
    - name: Install holdfast-backup with scheduled jobs paused
      ansible.builtin.import_role:
        name: holdfast.persistence.backup
        rolespec_validate: false
      vars:
        __backup_paused: true
      when: lookup('holdfast.persistence._stage_variables', 'disaster_recovery').pauses_backups

- name: Mark the recovery as started
  hosts: postgresql:valkey:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: begin
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# Clients can then connect as soon as the primary starts, while the replicas are still being copied.
- name: Deploy the load balancers
  ansible.builtin.import_playbook: _site/balancer.yml

- name: Restore PostgreSQL
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: restore_postgresql
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# Neither monitoring nor Valkey needs the replicas, which can take hours to copy.
- name: Deploy monitoring
  ansible.builtin.import_playbook: _site/monitoring.yml

- name: Deploy Valkey
  ansible.builtin.import_playbook: _site/valkey.yml

- name: Restore Valkey
  hosts: postgresql:valkey:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: restore_valkey
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Wait for the replicas
  hosts: postgresql:valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: wait_for_replicas
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Apply the inventory settings to the restored cluster
  ansible.builtin.import_playbook: _site/patroni.yml

- name: Verify that every member can use the archive
  ansible.builtin.import_playbook: _site/archiving.yml

- name: Apply database and user settings
  ansible.builtin.import_playbook: _site/balancer.yml

- name: Back up the restored cluster
  ansible.builtin.import_playbook: _restore_postgresql/back_up.yml

- name: Schedule the backup jobs
  ansible.builtin.import_playbook: _site/backup_schedule.yml

- name: Record the secrets and addresses in use
  ansible.builtin.import_playbook: _site/record_state.yml

- name: Finish the recovery
  hosts: *managed
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: disaster_recovery
    __stage: finish
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
