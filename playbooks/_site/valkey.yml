---
# SPDX-License-Identifier: Apache-2.0
- name: The Valkey cluster
  hosts: "valkey{{ __left_out | default('') }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [valkey]
  tasks:
    - name: Apply the role valkey
      ansible.builtin.import_role:
        name: holdfast.persistence.valkey
        rolespec_validate: false

# Its program loads backups for restores and drills there; the instance of Debian's package serves nobody.
- name: Valkey's program on backup hosts
  hosts: "backup{{ __left_out | default('') }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [valkey]
  tasks:
    - name: Stop the instance of the package
      holdfast.persistence._service:
        units:
          - name: valkey-server.service
            enabled: false
            state: stopped
