---
# SPDX-License-Identifier: Apache-2.0
# Migrates a standalone PostgreSQL server with the Debian layout to a new cluster: `-e confirm_adopt=<cluster_name>`. Put the server in the `standalone`
# group and the cluster hosts in the usual groups. The cluster replicates from the server and is promoted once the server has stopped. The original data is
# never modified.
# Use --check to list any blockers. Rerun the playbook to resume after an interruption.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: adopt

- name: Check the prerequisites for adopting the server
  hosts: postgresql:standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: adopt
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# The cluster is usually new, and its secrets and CAs are only created after a preflight.
- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Prepare the standalone server for replication
  hosts: postgresql:standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: adopt
    __stage: prepare
    # The standalone host has no preflight of its own, but its steps may have to create the CA.
    __preflight_verdict: "{{ hostvars[groups['postgresql'][0]].__preflight_verdict }}"
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Deploy the cluster as a standby of the standalone server
  ansible.builtin.import_playbook: site.yml
  vars:
    patroni_standby_cluster:
      host: "{{ hostvars[groups['standalone'][0]].cluster_plan.address }}"
      port: "{{ lookup('holdfast.persistence._stage_variables', 'adopt').port }}"
  when: lookup('holdfast.persistence._stage_variables', 'adopt').needs_cutover

- name: Check the preconditions for the cutover
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: promote
  when: lookup('holdfast.persistence._stage_variables', 'adopt').needs_cutover

- name: Stop the standalone server and promote the cluster
  hosts: postgresql:standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: adopt
    __stage: cutover
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Apply the inventory settings to the cluster
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode

- name: Report the result
  hosts: postgresql:standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: adopt
    __stage: report
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
