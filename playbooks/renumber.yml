---
# SPDX-License-Identifier: Apache-2.0
# Reconfigures the cluster after cluster_address has changed for one or more hosts. The hosts must already have their new addresses. Safe to interrupt,
# because the new addresses are recorded last and a rerun completes the remaining steps.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: renumber

- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __skipped_rules: [address_moved]

- name: Validate and show the address changes
  hosts: &managed "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: renumber
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

    # The cluster model reads this variable.
    - name: Store the previous address
      ansible.builtin.set_fact:
        __renumber:
          former: "{{ lookup('holdfast.persistence._stage_variables', 'renumber').former[inventory_hostname] }}"

- name: Verify the backup passphrases
  ansible.builtin.import_playbook: _common/check_destinations.yml
  vars:
    # The heartbeats from a former address would look like another cluster.
    __destination_checks: [passphrases]

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: renumber

- name: Record the previous addresses
  hosts: *managed
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: renumber
    __stage: record
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Resolve the inventory with the previous addresses
  ansible.builtin.import_playbook: _common/resolve.yml
  vars:
    __renumber_certificates: true

- name: Add the new addresses to the firewall and the certificates
  ansible.builtin.import_playbook: _site/host.yml

- name: Reconfigure etcd with the new addresses
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __operation: renumber
    __stage: etcd
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# If every member's address changed, etcd was unreachable until now.
- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: renumber

- name: Reconfigure Patroni, Valkey and pgBackRest with the new addresses
  ansible.builtin.import_playbook: _renumber/members.yml

- name: Reconfigure the remaining services and verify the cluster
  ansible.builtin.import_playbook: site.yml
  vars:
    __skipped_rules: [address_moved]
