---
# SPDX-License-Identifier: Apache-2.0
# Rebuilds the secret store of a running cluster after its passphrase was lost: `-e confirm_recover_secrets=<cluster_name>`. Services are not affected.
# This also starts a CA rotation, because the old CA key is not stored on any host.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: recover_secrets

- name: Require confirmation
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Require confirmation
      ansible.builtin.assert:
        that: __options.confirm_recover_secrets == cluster_plan.name or ansible_check_mode
        fail_msg: >-
          Nothing was changed. This playbook rebuilds the secret store from the hosts in the cluster '{{ cluster_plan.name }}'. Existing passwords
          remain valid, but the CA keys and plaintext application passwords cannot be recovered, so look for the passphrase first.
          After a recovery, no certificate can be issued until you replace both CAs with
          rotate_certificates.yml. During that rotation, every client needs the new ca.crt before the 'switch' step and a new client certificate before the
          'finish' step. To continue, rerun the playbook with -e confirm_recover_secrets={{ cluster_plan.name }}.
        quiet: true
      run_once: true

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Recover the secrets
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Copy missing secrets and certificates to the secret store
      holdfast.persistence._secrets_recovery:
      register: __recovered
      # Run serially to detect hosts with conflicting secrets, for example after an interrupted rotation.
      throttle: 1

    - name: Show the recovered files
      ansible.builtin.debug:
        msg: "{{ __recovered.written | join(', ') or 'Nothing was missing.' }}"

- name: Verify that no secrets are missing
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Generate the remaining secrets
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Show the next steps
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Show the next steps
      ansible.builtin.debug:
        msg: >-
          The secret store has been rebuilt. Both CA keys were lost, so replace the CAs by running rotate_certificates.yml
          three times, with rotate_certificates_ca set to 'begin', 'switch' and 'finish' in turn. If the lost passphrase may have been compromised, also run
          rotate_passwords.yml.
      run_once: true

- name: Copy the secret store to the hosts and the backups
  ansible.builtin.import_playbook: _common/distribute_secrets.yml
