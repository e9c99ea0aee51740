---
# SPDX-License-Identifier: Apache-2.0
- name: respread | Install the program that spreads primaries over hosts, with a timer
  holdfast.persistence.program:
    programs: "{{ __valkey_own_programs | selectattr('name', 'eq', 'valkey-respread') }}"
