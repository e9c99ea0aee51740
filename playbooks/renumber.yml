---
# SPDX-License-Identifier: Apache-2.0
# Carries the cluster to new addresses: hosts whose cluster_address in the inventory is another one than the cluster knows, one or all.
# The hosts have their new addresses already. Safe to interrupt: only the end notes the new addresses, and the next run does what is left.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: renumber

- name: Refuse what cannot work, before anything changes
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __mended_rules: [address_moved]

- name: Refuse addresses that can't be told apart, and show which hosts move
  ansible.builtin.import_playbook: _renumber/check.yml

- name: Refuse beside an alarm of etcd
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Remember where the moving hosts were
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    # etcd's own settings say so as well, until they are written anew.
    - name: Note the former address
      holdfast.persistence._service:
        files:
          - path: /etc/holdfast/address
            content: "{{ __renumber.former }}\n"
      when: __renumber.former != cluster_plan.address

- name: Resolve the inventory with the former addresses
  ansible.builtin.import_playbook: _common/resolve.yml
  vars:
    __renumber_certificates: true

- name: Add the new addresses to the firewall and the certificates
  ansible.builtin.import_playbook: _site/host.yml

- name: Carry etcd, Patroni and Valkey
  ansible.builtin.import_playbook: _renumber/members.yml

- name: Everything else, and the proof
  ansible.builtin.import_playbook: site.yml
  vars:
    __mended_rules: [address_moved]
