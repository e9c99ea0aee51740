---
# SPDX-License-Identifier: Apache-2.0
- name: Record the recovery progress
  hosts: postgresql:valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Record the recovery progress
      holdfast.persistence._service:
        files:
          - path: /etc/holdfast/recovery.json
            content: "{{ lookup('holdfast.persistence._decide', 'disaster_recovery').record | to_json(sort_keys=true) }}\n"
