---
# SPDX-License-Identifier: Apache-2.0
# Two zones and a witness. etcd needs a third location for quorum, provided here by a small host in the office.
# Each zone has database hosts and a balancer. Any replica can acknowledge a commit, so losing a whole zone can lose recent commits.
all:
  vars:
    ansible_user: root
    cluster_name: clinic
    patroni_timing: standard
    patroni_synchronous_mode: quorum
    patroni_databases:
      - name: records
        owner: records
    patroni_users:
      - name: records
  children:
    etcd:
      hosts:
        east1: &east1 {ansible_host: 192.0.2.11, zone: east}
        west1: &west1 {ansible_host: 192.0.2.21, zone: west}
        witness: {ansible_host: 192.0.2.31, zone: office}
    postgresql:
      hosts:
        east1: *east1
        east2: &east2 {ansible_host: 192.0.2.12, zone: east}
        west1: *west1
        west2: &west2 {ansible_host: 192.0.2.22, zone: west}
    balancer:
      hosts:
        east2: *east2
        west2: *west2
    backup:
      hosts:
        # Store backups outside both zones, so that they survive the loss of either one.
        vault1: {ansible_host: 192.0.2.32, zone: office}
