---
# SPDX-License-Identifier: Apache-2.0
- name: Write the configuration
  ansible.builtin.import_tasks: configure.yml
  tags: [patroni]

- name: Run Patroni
  ansible.builtin.import_tasks: run.yml
  tags: [patroni]

# While a new cluster forms, which is mostly a wait for Patroni's next turn.
- name: Run the programs beside Patroni
  ansible.builtin.import_tasks: programs.yml
  tags: [patroni]

- name: Wait for the members, and declare their settings
  ansible.builtin.import_tasks: service.yml
  tags: [patroni]

- name: Declare what the cluster holds
  ansible.builtin.import_tasks: content.yml
  tags: [patroni]
