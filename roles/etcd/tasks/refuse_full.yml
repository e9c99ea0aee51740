---
# SPDX-License-Identifier: Apache-2.0
# While an alarm is active, a restarted Patroni waits for etcd indefinitely. PostgreSQL stays down or unmanaged, and no other member can take over.
# Later tasks report unreachable hosts and unresponsive etcd members.
- name: refuse_full | Query etcd alarms
  holdfast.persistence._query:
    module: holdfast.persistence.etcd_cluster_info
    options: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) | combine({'fail_on': 'none'}) }}"
  register: __etcd_alarms
  # The module queries all members.
  run_once: true

- name: refuse_full | Fail if an etcd alarm is active
  ansible.builtin.assert:
    that: __etcd_found | length == 0
    fail_msg: >-
      Nothing was changed. etcd has an active alarm: {{ __etcd_found | map(attribute='alarm') | unique | join(', ') }} on
      {{ __etcd_found | map(attribute='member') | unique | join(', ') }}. Do not restart Patroni, because the cluster would be left without a leader
      and no member could take over. If the alarm is NOSPACE, run reclaim_etcd.yml (docs/runbooks/etcd-full.md), then rerun this playbook.
    quiet: true
  run_once: true
  vars:
    __etcd_found: "{{ (__etcd_alarms.result.cluster | default({})).alarms | default([]) }}"
