---
# SPDX-License-Identifier: Apache-2.0
- name: Find the packages of the new version
  holdfast.persistence._host_probe:
    check_packages: true
  vars:
    __postgresql_version: "{{ __upgrade.new.version | string }}"
  register: __new_packages

- name: Require the packages, and compatible versions of Patroni and pgBackRest
  ansible.builtin.assert:
    that: __problems | length == 0
    fail_msg: >-
      Nothing was changed. PostgreSQL {{ __upgrade.new.version }} needs {{ __problems | join(', ') }}. Set host_package_source to a source
      that has it, and run site.yml and update.yml before you change cluster_postgresql_version.
    quiet: true
  vars:
    __problems: >-
      {{ __new_packages.unavailable | default([]) | map(attribute='package') | select
         + __upgrade_resolved.plans[inventory_hostname].host.unmet_requirements }}
