---
# SPDX-License-Identifier: Apache-2.0
# Checks replication, routing, services and certificates. By default, only critical findings cause a failure.
# check_fail_on sets the failure threshold (none, warning or critical; default critical). Use `-e check_format=json` for JSON output.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: check

- name: Check cluster health
  ansible.builtin.import_playbook: _common/status.yml
  vars:
    __include: {details: true, checks: true}
    __report:
      view: check
      format: "{{ __options.check_format }}"
      fail_on: "{{ __options.check_fail_on }}"
      certificate_days_warning: "{{ __options.check_certificate_days_warning }}"
      certificate_days_critical: "{{ __options.check_certificate_days_critical }}"
