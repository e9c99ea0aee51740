---
# SPDX-License-Identifier: Apache-2.0
# Beside the alarm a Patroni that starts anew waits for etcd for ever, with PostgreSQL down or unmanaged, and no other member can take over.
# A host that cannot be reached, or an etcd that does not answer, is told by what comes next.
- name: refuse_full | Ask etcd for alarms
  holdfast.persistence._query:
    module: holdfast.persistence.etcd_cluster_info
    options: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) | combine({'fail_on': 'none'}) }}"
  register: __etcd_alarms
  # The module asks all members.
  run_once: true

- name: refuse_full | Refuse beside an alarm
  ansible.builtin.assert:
    that: __etcd_found | length == 0
    fail_msg: >-
      Nothing was changed. etcd has an alarm: {{ __etcd_found | map(attribute='alarm') | unique | join(', ') }} on
      {{ __etcd_found | map(attribute='member') | unique | join(', ') }}. If Patroni restarts now, the cluster stays without a leader, and no member can
      take over. Do not restart Patroni; if the alarm is NOSPACE, run reclaim_etcd.yml (docs/runbooks/etcd-full.md), then this playbook again.
    quiet: true
  run_once: true
  vars:
    __etcd_found: "{{ (__etcd_alarms.result.cluster | default({})).alarms | default([]) }}"
