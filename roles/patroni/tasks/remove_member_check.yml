---
# SPDX-License-Identifier: Apache-2.0
- name: remove_member_check | Refuse where too few replicas would confirm commits
  ansible.builtin.assert:
    that: cluster_plan.patroni.synchronous_mode == 'asynchronous' or cluster_plan.patroni.candidates | length > cluster_plan.patroni.synchronous_node_count
    fail_msg: >-
      Nothing was changed. Without {{ remove_node_host }}, only {{ cluster_plan.patroni.candidates | join(', ') }} would be left, but each commit
      waits for {{ cluster_plan.patroni.synchronous_node_count }} replica(s) (patroni_synchronous_mode {{ cluster_plan.patroni.synchronous_mode }}).
      Add a host first (site.yml), or lower patroni_synchronous_node_count.
    quiet: true
  run_once: true

- name: remove_member_check | Wait until the others are healthy
  holdfast.persistence.patroni_cluster_info:
    # A lost primary is followed by another one after Patroni's ttl.
    wait: "{{ cluster_plan.timing.patroni.ttl * 2 }}"
    expect:
      members: "{{ cluster_plan.groups.postgresql }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_left
  run_once: true

- name: remove_member_check | See whether the host answers
  holdfast.persistence._query:
    module: holdfast.persistence.patroni_cluster_info
    options: "{{ cluster_plan.patroni.connection }}"
    candidates:
      url: ["{{ cluster_plan.addresses[remove_node_host] | holdfast.persistence.url(cluster_plan.ports.patroni) }}"]
  register: __patroni_leaving
  run_once: true

- name: remove_member_check | Refuse to count one as lost that answers, or the other way round
  ansible.builtin.assert:
    that: (__patroni_leaving.result | length == 0) == __options.remove_node_dead or
          remove_node_host not in __patroni_left.members | map(attribute='name')
    fail_msg: >-
      Nothing was changed. Patroni on {{ remove_node_host }} {{ 'still answers: leave remove_node_dead out.' if __patroni_leaving.result
      else 'does not answer (' ~ __patroni_leaving.errors | join('; ') ~ '): start the host, or confirm that it is lost: -e remove_node_dead=true' }}
    quiet: true
  run_once: true
