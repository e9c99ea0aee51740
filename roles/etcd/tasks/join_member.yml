---
# SPDX-License-Identifier: Apache-2.0
# etcd takes one learner at a time, so all hosts walk through the steps together and the joining one acts. Killed anywhere, the
# next run continues: a member that was added and has no data starts, a learner is promoted.
- name: join_member | One host
  any_errors_fatal: true
  when: inventory_hostname == __etcd_joiner
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
    holdfast.persistence.etcd_member:
      name: "{{ inventory_hostname }}"
      peer_url: "{{ cluster_plan.etcd.peer_url }}"
      endpoints: "{{ cluster_plan.etcd.other_endpoints }}"
      patience: "{{ cluster_plan.etcd.join_patience }}"
  block:
    - name: join_member | Add the member as a learner
      holdfast.persistence.etcd_member:
        state: joined
        data_dir: "{{ cluster_plan.etcd.data_dir }}"
      register: __etcd_joined

    - name: join_member | Write which cluster the member joins
      holdfast.persistence._service:
        files:
          - path: "{{ __etcd_join }}"
            content: |
              ETCD_INITIAL_CLUSTER_STATE=existing
              ETCD_INITIAL_CLUSTER={{ __etcd_joined.starts_as }}
      when: __etcd_joined.starts_as | length > 0

    - name: join_member | Start the member
      holdfast.persistence._service:
        units:
          - name: etcd.service
            enabled: true
            no_block: true
            # One that could not start so far waits for a while before each attempt.
            restart_on: "{{ [__etcd_join] if __etcd_joined.starts_as | length > 0 else [] }}"

    - name: join_member | Promote the learner to a voter when caught up
      holdfast.persistence.etcd_member:
        state: voting

    - name: join_member | Delete the settings for joining
      holdfast.persistence._service:
        absent_paths: ["{{ __etcd_join }}"]
