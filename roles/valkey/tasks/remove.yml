---
# SPDX-License-Identifier: Apache-2.0
# Stop the helper services first, because valkey-respread could promote a replica that is about to be deleted.
- name: remove | Delete the helper services
  holdfast.persistence._service:
    programs: "{{ [cluster_plan.valkey.rebalance_program, cluster_plan.valkey.yield_program] | map('combine', {'state': 'absent'}) }}"

- name: remove | Stop Valkey and delete the configuration and data
  holdfast.persistence._service:
    absent_units: "{{ ['valkey-sentinel@holdfast.service', 'valkey-server.service'] + cluster_plan.valkey.units | map(attribute='name') }}"
    absent_paths: "{{ ['/etc/valkey/users.acl'] + cluster_plan.valkey.paths }}"
