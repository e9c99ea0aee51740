---
# SPDX-License-Identifier: Apache-2.0
# Builds or refreshes a cluster from another cluster's backups; see docs/clone.md.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: clone

- name: Validate the request
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: clone
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Validate the inventory
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __skipped_rules: "{{ lookup('holdfast.persistence._stage_variables', 'clone').skip_rules }}"

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Validate the data directories and the source
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: clone
    __stage: inspect
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml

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

- name: Check whether backups of the clone already exist
  ansible.builtin.import_playbook: _site/check_existing_backups.yml
  when: lookup('holdfast.persistence._stage_variables', 'clone').is_new

- name: Deploy Valkey
  ansible.builtin.import_playbook: _site/valkey.yml

- name: Restore PostgreSQL
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: clone
    __stage: restore
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Apply the inventory settings to the clone
  ansible.builtin.import_playbook: _site/patroni.yml

- name: Create the stanza and verify archiving
  ansible.builtin.import_playbook: _site/archiving.yml

- name: Deploy the load balancers
  ansible.builtin.import_playbook: _site/balancer.yml

- name: Back up the clone
  ansible.builtin.import_playbook: _restore_postgresql/back_up.yml
  vars:
    __pgbackrest_expire_others: true

- name: Schedule the backup jobs
  ansible.builtin.import_playbook: _site/backup_schedule.yml

- name: Deploy monitoring
  ansible.builtin.import_playbook: _site/monitoring.yml

- name: Record the secrets and addresses in use
  ansible.builtin.import_playbook: _site/record_state.yml

- name: Check for failures before deleting the previous clone's data
  ansible.builtin.import_playbook: _common/require_no_failures.yml

- name: Finish the clone
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: clone
    __stage: finish
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
