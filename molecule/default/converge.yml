---
# SPDX-License-Identifier: Apache-2.0
- name: Deploy the cluster
  ansible.builtin.import_playbook: ../../playbooks/site.yml

- name: Write the connection settings
  ansible.builtin.import_playbook: connection.yml
