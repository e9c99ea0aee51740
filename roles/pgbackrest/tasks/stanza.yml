---
# SPDX-License-Identifier: Apache-2.0
- name: stanza | Create the stanza
  ansible.builtin.import_tasks: create_stanza.yml

- name: stanza | Verify archiving
  ansible.builtin.import_tasks: verify.yml
