---
# SPDX-License-Identifier: Apache-2.0
# The operator confirmed the loss of this data with confirm_restore.
- name: reinitialize | Clone the member from the restored cluster
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  block:
    - name: reinitialize | Wait until Patroni reports a leader
      holdfast.persistence.patroni_cluster_info:
        wait: "{{ cluster_plan.patroni.start_timeout }}"
        expect: {members: []}
      register: __patroni_cluster

    - name: reinitialize | Reinitialize the replica
      holdfast.persistence.patroni_member:
        state: reinitialized
        wait: "{{ cluster_plan.patroni.start_timeout }}"
      when: __patroni_cluster.leader != inventory_hostname and __patroni_data.state != 'empty'

- name: reinitialize | Clear the member's pending reinitialization flag
  ansible.builtin.file:
    path: "{{ cluster_plan.secrets_dir }}/missed-restore/{{ inventory_hostname }}"
    state: absent
  delegate_to: localhost
  vars:
    ansible_become: false
