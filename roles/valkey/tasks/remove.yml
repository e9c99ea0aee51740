---
# SPDX-License-Identifier: Apache-2.0
# First: valkey-respread could make a replica here a primary that is about to be deleted.
- name: remove | Delete the programs of this role
  holdfast.persistence.program:
    programs: "{{ __valkey_own_programs | map('combine', {'state': 'absent'}) }}"

- name: remove | Stop Valkey, delete configuration and data
  holdfast.persistence.teardown:
    units: "{{ __valkey_units }}"
    paths: >-
      {{ ['/etc/valkey/users.acl']
         + (__valkey_ports | map('regex_replace', '^(.*)$', '/etc/valkey/valkey-\1.conf'))
         + (__valkey_ports | map('regex_replace', '^(.*)$', '/var/lib/valkey/\1')) }}
