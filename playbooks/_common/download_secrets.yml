---
# SPDX-License-Identifier: Apache-2.0
# Read-only. Must precede the lock, which writes the newest known revision to the hosts.
- name: Read the secret store from the backups
  hosts: "postgresql:backup:valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Download the copies of the secret store
      holdfast.persistence._secret_store:
        step: download

    - name: Open the newest copy
      holdfast.persistence._secret_store:
        step: open
        strict: "{{ __require_passphrases | default(true) }}"
      run_once: true
