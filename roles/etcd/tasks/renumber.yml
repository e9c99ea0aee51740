---
# SPDX-License-Identifier: Apache-2.0
# Members find each other by the addresses in their own data, which only a cluster that can decide changes. Where too many moved at once
# to decide, a detour leads the members from the old addresses to the new ones until the data have these; nothing is lost or voted anew.
- name: renumber | Write the configuration
  ansible.builtin.import_tasks: configure.yml
  vars:
    __etcd_start: false

- name: renumber | Ask whether the cluster can decide
  holdfast.persistence._query:
    module: holdfast.persistence.etcd_cluster_info
    # With patience: where a leader is just being elected, all members would restart at once for nothing.
    options: >-
      {{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) | combine({'endpoints': cluster_plan.etcd.possible_endpoints,
      'fail_on': 'none', 'patience': 15}) }}
  register: __etcd_before
  run_once: true

- name: renumber | Lead the members to the new addresses
  ansible.builtin.include_tasks: detour.yml
  when:
    - not ansible_check_mode
    - cluster_plan.former_addresses | intersect(cluster_plan.groups.etcd) | length > 0
    - __etcd_before.result.cluster.margin | default(-1) < 0

# Also those that stay: after a killed run whose hosts got their former addresses back, the cluster still looks for them at the others.
- name: renumber | Carry one member after the other
  ansible.builtin.include_tasks: renumber_member.yml
  loop: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('cluster_probe.address') | map(attribute='inventory_hostname') }}"
  loop_control:
    loop_var: __etcd_mover
  when: not ansible_check_mode

- name: renumber | End the detour
  holdfast.persistence._service:
    absent_units: ["{{ __etcd_detour_unit | basename }}"]
    absent_paths: ["{{ __etcd_detour_unit }}", "{{ __etcd_detour_rules }}"]
