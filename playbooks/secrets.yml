---
# SPDX-License-Identifier: Apache-2.0
# Updates every copy of the secret store, and optionally changes its passphrase or imports and exports secrets; see docs/secrets.md.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: secrets

- name: Read the secret store from the backups
  ansible.builtin.import_playbook: _common/download_secrets.yml
  when: __options.secrets_from_backups

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Update the secret store
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Apply the requested changes
      holdfast.persistence._secret_store:
        step: manage
      run_once: true

- name: Copy the secret store to the hosts and the backups
  ansible.builtin.import_playbook: _common/distribute_secrets.yml
  vars:
    __requires_destinations: true
