---
# SPDX-License-Identifier: Apache-2.0
# Renews all server certificates without dropping connections. To replace the CA as well, run three times with `-e rotate_certificates_ca=STEP`: `begin`
# trusts both CAs, `switch` issues certificates from the new CA, and `finish` removes the old CA. Each step is verified on every server. After an
# interruption, rerun the same step.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: rotate_certificates

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Rotate the certificates
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: rotate_certificates
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Copy the secret store to the hosts and the backups
  ansible.builtin.import_playbook: _common/distribute_secrets.yml
