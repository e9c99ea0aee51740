---
# SPDX-License-Identifier: Apache-2.0
# Deploys the cluster on bare hosts, or converges it to the inventory. A second run changes nothing.
- name: Know what is asked for
  ansible.builtin.import_playbook: parts/contract.yml
  vars:
    __playbook: site

- name: Refuse what cannot work, before anything changes
  ansible.builtin.import_playbook: preflight.yml

- name: One run at a time
  ansible.builtin.import_playbook: parts/lock.yml

- name: Resolve the inventory
  ansible.builtin.import_playbook: parts/resolve.yml

- name: Packages, kernel, time and certificates
  ansible.builtin.import_playbook: tiers/host.yml

- name: The consensus store
  ansible.builtin.import_playbook: tiers/etcd.yml

- name: Where backups and WAL go
  ansible.builtin.import_playbook: tiers/backup_host.yml

- name: Protect backups and unfinished restores
  ansible.builtin.import_playbook: tiers/guard.yml

- name: PostgreSQL under Patroni
  ansible.builtin.import_playbook: tiers/patroni.yml

- name: WAL archived and proved to arrive
  ansible.builtin.import_playbook: tiers/archiving.yml

- name: Routing, pools and the virtual address
  ansible.builtin.import_playbook: tiers/balancer.yml

- name: The Valkey cluster
  ansible.builtin.import_playbook: tiers/valkey.yml

- name: Applications that are gone
  ansible.builtin.import_playbook: tiers/retire.yml

- name: Backup jobs
  ansible.builtin.import_playbook: tiers/schedule.yml

- name: Certificates and passwords that only an upgraded cluster can demand
  ansible.builtin.import_playbook: tiers/demand.yml

- name: Metrics and alerts
  ansible.builtin.import_playbook: tiers/monitoring.yml

- name: Secrets and addresses in use
  ansible.builtin.import_playbook: tiers/remember.yml
