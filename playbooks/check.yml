---
# SPDX-License-Identifier: Apache-2.0
# Every rule over replication, routing, services and certificates. Exit code 0 only where all hold.
# `-e check_fail_on=warning` (none, warning, critical; default critical), `-e check_format=json`.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: check

- name: Judge the cluster
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __playbook: check
    __report:
      format: "{{ __options.check_format }}"
      fail_on: "{{ __options.check_fail_on }}"
      certificate_days_warning: "{{ __options.check_certificate_days_warning }}"
      certificate_days_critical: "{{ __options.check_certificate_days_critical }}"
