---
# SPDX-License-Identifier: Apache-2.0
# A change reaches the lock hosts before it is used. This play follows the last change. An outage of a backup destination causes
# only a warning, unless __requires_destinations is true.
- name: Copy the secret store to the hosts and the backups
  hosts: "etcd:postgresql:balancer:valkey:backup:monitoring{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  tasks:
    - name: Update the copies of the secret store
      holdfast.persistence._secret_store:
        step: distribute
        strict: "{{ __requires_destinations | default(false) }}"
