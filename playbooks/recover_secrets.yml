---
# SPDX-License-Identifier: Apache-2.0
# Makes a lost folder of secrets (cluster_secrets_dir) again from the hosts of a standing cluster: `-e confirm_recover_secrets=<cluster_name>`.
# No service is touched. The folder begins the rotation to a new authority, since the key of the old one is on no host.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: recover_secrets

- name: Bring the secrets back
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Refuse without a confirmation
      ansible.builtin.assert:
        that: __options.confirm_recover_secrets == cluster_plan.name or ansible_check_mode
        fail_msg: >-
          Nothing was changed. This playbook writes what is missing in {{ cluster_plan.secrets_dir }} from the hosts of the cluster '{{ cluster_plan.name }}'.
          If the folder exists anywhere, in a backup or on another controller, bring it back instead. What it costs: certificates end
          within {{ cluster_plan.tls.days }} days and can't be renewed until rotate_certificates.yml has taken the step switch to new authorities,
          for members and for clients. Before switch every client needs the new ca.crt, before finish every client with a certificate needs a new one.
          Passwords stay as they are; those of applications remain with their owners.
          To continue, run the playbook again with: -e confirm_recover_secrets={{ cluster_plan.name }}
        quiet: true
      run_once: true

    - name: Reach every host before anything changes
      ansible.builtin.ping:

    - name: Write secrets and certificates that are missing on the controller
      holdfast.persistence._secrets_recovery:
        folder: "{{ cluster_plan.secrets_dir }}"
        tls_folder: "{{ cluster_plan.tls.folder }}"
        tls_dir: "{{ cluster_plan.tls_dir }}"
        organization: "{{ cluster_plan.name }}"
        ca_days: "{{ cluster_plan.tls.ca_days }}"
        postgresql_port: "{{ cluster_plan.ports.postgresql }}"
        postgresql_users: "{{ cluster_plan.patroni.generated_users }}"
        valkey_users: "{{ cluster_plan.valkey.generated_users }}"
      register: __recovered
      # One host after the other: where two have different ones, as after a killed rotation, the second has to see what the first wrote.
      throttle: 1

    - name: Show what came back
      ansible.builtin.debug:
        msg: "{{ __recovered.written | join(', ') or 'Nothing was missing.' }}"

- name: See that nothing is missing
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Make the secrets that no host uses yet, and show what comes next
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  # The role's validation reads every secret, which after preflight makes those that are missing.
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Show the next steps
      ansible.builtin.debug:
        msg: >-
          The folder has every secret that the cluster uses. Back it up. Now replace both authorities, whose keys are lost: rotate_certificates.yml with
          rotate_certificates_ca=begin, then switch, then finish. If somebody else may have the lost folder, rotate_passwords.yml as well.
      run_once: true
