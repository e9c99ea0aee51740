---
# SPDX-License-Identifier: Apache-2.0
# Deploys the cluster on bare hosts, or converges it to the inventory. A second run changes nothing.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: site

- name: Refuse what cannot work, before anything changes
  ansible.builtin.import_playbook: _common/preflight.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Packages, kernel, time and certificates
  ansible.builtin.import_playbook: _site/host.yml

- name: The consensus store
  ansible.builtin.import_playbook: _site/etcd.yml

- name: Where backups and WAL go
  ansible.builtin.import_playbook: _site/backup_host.yml

- name: Protect backups and unfinished restores
  ansible.builtin.import_playbook: _site/guard.yml

- name: PostgreSQL under Patroni
  ansible.builtin.import_playbook: _site/patroni.yml

- name: WAL archived and proved to arrive
  ansible.builtin.import_playbook: _site/archiving.yml

- name: Routing, pools and the virtual address
  ansible.builtin.import_playbook: _site/balancer.yml

- name: The Valkey cluster
  ansible.builtin.import_playbook: _site/valkey.yml

- name: Applications that are gone
  ansible.builtin.import_playbook: _site/retire.yml

- name: Backup jobs
  ansible.builtin.import_playbook: _site/schedule.yml

- name: Certificates and passwords that only an upgraded cluster can demand
  ansible.builtin.import_playbook: _site/require_certificates.yml

- name: Metrics and alerts
  ansible.builtin.import_playbook: _site/monitoring.yml

- name: Secrets and addresses in use
  ansible.builtin.import_playbook: _site/record_state.yml
