---
# SPDX-License-Identifier: Apache-2.0
- name: Resolve the inventory for the new version
  holdfast.persistence._resolve_inventory:
    variables: {__postgresql_version: "{{ __step.variables.version | string }}"}
  register: __upgrade_resolved

- name: Look up the packages for the new version
  holdfast.persistence._host_probe:
    check_packages: true
  vars:
    __postgresql_version: "{{ __step.variables.version | string }}"
  register: __new_packages

- name: Check that the new version is available and compatible with Patroni and pgBackRest
  ansible.builtin.assert:
    that: (__unavailable + __unmet) | length == 0 and __new_packages.source_error is not defined
    fail_msg: >-
      Nothing was changed. PostgreSQL {{ __step.variables.version }} requires
      {{ (__unavailable | map(attribute='package') | select + __unmet) | join(', ') or 'packages that apt cannot install' }}.
      Set host_package_source to a source that provides these packages, and run site.yml and update.yml before you change cluster_postgresql_version.
      {{ __new_packages.source_error | default(__unavailable | map(attribute='reason') | unique | join(' ')) }}
    quiet: true
  vars:
    __unavailable: "{{ __new_packages.unavailable | default([]) }}"
    __unmet: "{{ __upgrade_resolved.plans[inventory_hostname].host.unmet_requirements }}"

- name: Install the packages
  ansible.builtin.include_role:
    name: holdfast.persistence.host
    tasks_from: packages.yml
  vars:
    cluster_plan: "{{ __upgrade_resolved.plans[inventory_hostname] }}"
