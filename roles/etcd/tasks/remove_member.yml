---
# SPDX-License-Identifier: Apache-2.0
- name: remove_member | Remove from the cluster the member {{ remove_node_host }}
  holdfast.persistence.etcd_member:
    name: "{{ remove_node_host }}"
    peer_url: "{{ cluster_plan.addresses[remove_node_host] | holdfast.persistence.url(cluster_plan.ports.etcd_peer) }}"
    state: absent
    # Another member may restart at this moment, by update.yml or by its host.
    patience: "{{ cluster_plan.etcd.restart_patience }}"
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
