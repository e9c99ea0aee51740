---
# SPDX-License-Identifier: Apache-2.0
# Deploys the cluster on bare hosts, or converges it to the inventory. A second run changes nothing.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: site

- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml
  tags: [pgbackrest, backup]

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Prepare the hosts
  ansible.builtin.import_playbook: _site/host.yml
  vars:
    __compare_services: true

- name: Deploy etcd
  ansible.builtin.import_playbook: _site/etcd.yml

- name: Configure pgBackRest
  ansible.builtin.import_playbook: _site/pgbackrest.yml

- name: Check for existing backups and unfinished restores
  ansible.builtin.import_playbook: _site/check_existing_backups.yml

- name: Deploy Patroni and PostgreSQL
  ansible.builtin.import_playbook: _site/patroni.yml

- name: Create the stanza and verify archiving
  ansible.builtin.import_playbook: _site/archiving.yml

- name: Deploy the load balancers
  ansible.builtin.import_playbook: _site/balancer.yml

- name: Deploy Valkey
  ansible.builtin.import_playbook: _site/valkey.yml

- name: Add the new Sentinels to the load balancers
  ansible.builtin.import_playbook: _site/new_sentinels.yml

- name: Clean up removed applications
  ansible.builtin.import_playbook: _site/remove_applications.yml

- name: Schedule the backup jobs
  ansible.builtin.import_playbook: _site/backup_schedule.yml

- name: Deploy monitoring
  ansible.builtin.import_playbook: _site/monitoring.yml

- name: Record the secrets and addresses in use
  ansible.builtin.import_playbook: _site/record_state.yml
