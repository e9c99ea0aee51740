---
# SPDX-License-Identifier: Apache-2.0
# Shows member roles, replication lag and connection routing. Use `-e status_format=json` for machine-readable output.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: status

- name: Show cluster status
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __include:
      details: "{{ __options.status_format == 'json' }}"
      queries: "{{ __options.status_queries }}"
      tuning: "{{ __options.status_tuning }}"
    __report:
      format: "{{ __options.status_format }}"
