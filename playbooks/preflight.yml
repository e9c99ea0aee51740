---
# SPDX-License-Identifier: Apache-2.0
# Validates the inventory and the hosts, and changes nothing.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: preflight

- name: Refuse what cannot work, before anything changes
  ansible.builtin.import_playbook: _common/preflight.yml
