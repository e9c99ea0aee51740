---
# SPDX-License-Identifier: Apache-2.0
# One run at a time changes the cluster: three hosts at most note who works, and tell the second. A host that is lost notes nothing.
- name: Refuse while another run changes the cluster
  hosts: "{{ (groups['etcd'] | default(groups['all'], true))[:3] | join(':') }}{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  become: true
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  ignore_unreachable: true
  tags: [always]
  tasks:
    # One host decides between runs that begin together: each would get some of the three otherwise, and both be refused.
    - name: Note on the first host who works on the cluster
      holdfast.persistence._run_lock:
      when: inventory_hostname == ansible_play_hosts | first

    - name: Note on the other hosts who works on the cluster
      holdfast.persistence._run_lock:
      when: inventory_hostname != ansible_play_hosts | first
