---
# SPDX-License-Identifier: Apache-2.0
# One screen: who leads, who follows and how far behind, where connections go. `-e status_format=json` for programs.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: status

- name: Show the cluster
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __playbook: status
    __report:
      format: "{{ __options.status_format }}"
