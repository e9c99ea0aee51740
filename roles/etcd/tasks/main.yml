---
# SPDX-License-Identifier: Apache-2.0
# If no cluster is running there is nothing to join, and the members bootstrap one together.
- name: Check whether the member must join a running cluster
  holdfast.persistence.etcd_member:
    name: "{{ inventory_hostname }}"
    peer_url: "{{ cluster_plan.etcd.peer_url }}"
    state: joined
    data_dir: "{{ cluster_plan.etcd.data_dir }}"
    endpoints: "{{ cluster_plan.etcd.other_endpoints }}"
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
  register: __etcd_membership
  check_mode: true
  changed_when: ansible_check_mode and __etcd_membership.steps | length > 0
  when: cluster_plan.etcd.other_endpoints | length > 0

# A majority without data would bootstrap a second cluster with the same ID, and the remaining members would join it with different keys.
- name: Check that a new cluster would not replace an existing one
  any_errors_fatal: true
  when: not __etcd_membership.cluster_found | default(true)
  block:
    - name: Check whether the member has data
      ansible.builtin.stat:
        path: "{{ cluster_plan.etcd.data_dir }}/member"
      register: __etcd_data

    - name: Check whether the member has been in service
      ansible.builtin.stat:
        path: "{{ __etcd_mark }}"
      register: __etcd_served

    - name: Check that members without data would not form a majority
      ansible.builtin.assert:
        that: __etcd_empty | length * 2 <= cluster_plan.groups.etcd | length or __etcd_existing | length == 0
        fail_msg: >-
          No etcd cluster is running, and {{ __etcd_empty | join(', ') }} have no data. They would create a new cluster without the data of
          {{ __etcd_existing | join(', ') }}. For a first installation, include every etcd host in the run. Otherwise, see docs/runbooks/etcd-quorum.md.
        quiet: true
      vars:
        __etcd_inspected: "{{ cluster_plan.groups.etcd | map('extract', hostvars) | selectattr('__etcd_served.stat', 'defined') }}"
        __etcd_empty: "{{ __etcd_inspected | rejectattr('__etcd_data.stat.exists') | map(attribute='inventory_hostname') }}"
        __etcd_unused: "{{ __etcd_inspected | rejectattr('__etcd_served.stat.exists') | map(attribute='inventory_hostname') }}"
        # A host that is not in this run may have data, even if it is declared down.
        __etcd_existing: "{{ cluster_plan.groups.etcd | reject('in', __etcd_empty + __etcd_unused) }}"

- name: Configure and start the members
  vars:
    # A learner may have been interrupted, or may be waiting for its server.
    __etcd_joins: >-
      {{ __etcd_membership.cluster_found | default(false) and (__etcd_membership.steps | length > 0 or not __etcd_membership.voting) }}
  block:
    - name: Configure and start etcd (new members start after joining)
      ansible.builtin.import_tasks: configure.yml
      vars:
        __etcd_start: "{{ not __etcd_joins }}"

    - name: Add new members to the running cluster
      ansible.builtin.include_tasks: join.yml
      when: __etcd_joins and not ansible_check_mode

# With two of three members down at the same time, the cluster would lose its quorum.
- name: Perform a rolling restart of the members
  holdfast.persistence._service:
    units: "{{ __etcd_configured.deferred }}"
  throttle: 1
  when: __etcd_configured.deferred | length > 0 and cluster_plan.down.etcd | length == 0

- name: Manage users and permissions
  ansible.builtin.import_tasks: access.yml

- name: Verify that all members form one cluster with a quorum
  holdfast.persistence.etcd_cluster_info:
    quota_mebibytes: "{{ cluster_plan.etcd.quota_mebibytes }}"
    declared_members: "{{ cluster_plan.groups.etcd }}"
    patience: "{{ cluster_plan.etcd.restart_patience }}"
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
  run_once: true
  # In check mode the members may not exist yet.
  when: not ansible_check_mode
