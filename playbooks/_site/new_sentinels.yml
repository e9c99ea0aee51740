---
# SPDX-License-Identifier: Apache-2.0
# While a cluster grows from one Valkey host, HAProxy follows that host's Sentinel alone until the new ones are running.
- name: Add the new Sentinels to the load balancers
  hosts: "balancer{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [haproxy]
  tasks:
    - name: Finish unless Sentinels were added
      ansible.builtin.meta: end_play
      when: cluster_plan.haproxy.joining_sentinels | length == 0

    - name: Apply the haproxy role
      ansible.builtin.include_role:
        name: holdfast.persistence.haproxy
        rolespec_validate: false
      vars:
        __haproxy_all_sentinels: true
