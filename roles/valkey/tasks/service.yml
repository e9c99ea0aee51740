---
# SPDX-License-Identifier: Apache-2.0
# Without nodes.conf, a server starts with a new node ID. With a corrupt nodes.conf, it fails to start.
- name: service | Prepare the instances that have no valid nodes.conf
  holdfast.persistence._valkey_identity:
    address: "{{ cluster_plan.address }}"
    ports: "{{ cluster_plan.valkey.ports }}"
    nodes: "{{ cluster_plan.valkey.nodes }}"
    # A host that is not in this run may have data, even if it is declared down.
    new: >-
      {{ cluster_plan.groups.valkey | map('extract', hostvars, ['__valkey_configured', 'intact']) | map('default', true) is not any }}
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.valkey.connection) }}"
  when: cluster_plan.valkey.mode == 'cluster' and not __valkey_configured.intact | default(false)

# valkey-yield keeps a primary from starting while a replica may have more data.
- name: service | Start the instances and stop the default Valkey service
  holdfast.persistence._service:
    programs:
      - "{{ cluster_plan.valkey.yield_program }}"
      - "{{ [cluster_plan.valkey.rebalance_program] if __valkey_configured.running else [] }}"
    units:
      - {name: valkey-server.service, enabled: false, state: stopped}
      - "{{ cluster_plan.valkey.units }}"
