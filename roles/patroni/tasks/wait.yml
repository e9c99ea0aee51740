---
# SPDX-License-Identifier: Apache-2.0
# __patroni_may_wait_again: true to tolerate a timeout while another member is copying or recovering.
- name: wait | Wait until the member is running
  holdfast.persistence.patroni_cluster_info:
    wait: "{{ cluster_plan.patroni.start_timeout }}"
    expect:
      members: ["{{ inventory_hostname }}"]
      minimum_synchronous: "{{ [cluster_plan.patroni.healthy.minimum_synchronous, ansible_play_hosts | length - 1] | min }}"
    unit: patroni.service
    wake: "{{ __patroni_data.state == 'empty' }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_cluster
  failed_when: __patroni_cluster is failed and not (__patroni_may_wait_again | default(false) and __patroni_cluster.busy | default([]) | length > 0)
