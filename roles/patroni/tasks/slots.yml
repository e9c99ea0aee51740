---
# SPDX-License-Identifier: Apache-2.0
- name: slots | Manage logical replication slots
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence._patroni_slots:
      # An import or an upgrade passes the slots of its reverse replication.
      slots: "{{ __patroni_operation_slots | default(cluster_plan.patroni.logical_slots) }}"
      member: "{{ inventory_hostname }}"
      port: "{{ cluster_plan.ports.postgresql }}"
  block:
    - name: slots | Create new slots on the primary
      holdfast.persistence._patroni_slots:
        step: create
        recovered: "{{ __options.confirm_restore is defined or __options.confirm_promote is defined }}"
        excluded: "{{ cluster_plan.groups.postgresql | difference(ansible_play_hosts + cluster_plan.hosts_down) }}"
      register: __patroni_slots

    - name: slots | Suppress the alerts for the restarts
      holdfast.persistence._suppress_alerts:
        services: [patroni.service]
      when:
        - __patroni_slots.new | length > 0
        - ansible_play_hosts | intersect(cluster_plan.groups.postgresql) | map('extract', hostvars, ['__patroni_slots', 'changed']) is any

    - name: slots | Restart the replicas one at a time to copy new replication slots
      holdfast.persistence._patroni_slots:
        step: copy
      throttle: 1

    - name: slots | Stop suppressing the alerts for the restarts
      holdfast.persistence._suppress_alerts:
        services: [patroni.service]
        state: ended
      when: __patroni_slots.new | length > 0

    - name: slots | Add new slots to Patroni's configuration
      holdfast.persistence._patroni_slots:
        step: publish
      when: __patroni_slots.new | length > 0
