---
# SPDX-License-Identifier: Apache-2.0
- name: Find the hosts whose addresses have changed
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tasks:
    # The cluster model reads the previous addresses from this variable.
    - name: Compare the recorded addresses with the inventory
      ansible.builtin.set_fact:
        __renumber: "{{ lookup('holdfast.persistence._decide', 'renumber') }}"

    - name: Check that all hosts are included and no address is reused
      ansible.builtin.assert:
        that: __renumber.problem == ''
        fail_msg: "Nothing was changed. {{ __renumber.problem }}"
        quiet: true
      run_once: true

    - name: Check that Valkey is in cluster mode
      ansible.builtin.assert:
        that: cluster_plan.valkey.mode == 'cluster'
        fail_msg: Nothing was changed. renumber.yml does not support valkey_mode=replication. Add a new host and remove the old one instead.
        quiet: true
      run_once: true

    - name: Show the new addresses
      ansible.builtin.debug:
        msg: "{{ __renumber.moves or 'No address has changed. The playbook still runs site.yml.' }}"
      run_once: true
