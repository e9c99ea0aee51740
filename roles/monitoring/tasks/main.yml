---
# SPDX-License-Identifier: Apache-2.0
- name: Skip hosts without monitoring
  ansible.builtin.meta: end_role
  when: not (cluster_plan.monitoring.enabled or cluster_plan.monitoring.has_exporters or cluster_plan.monitoring.export_dir | length > 0)

- name: Set up or remove the metrics exporters
  ansible.builtin.include_tasks: "{{ 'configure.yml' if cluster_plan.monitoring.enabled else 'remove.yml' }}"
  when: cluster_plan.monitoring.enabled or cluster_plan.monitoring.has_exporters

- name: Export the configuration for an external Prometheus server
  ansible.builtin.include_tasks: export.yml
  when: cluster_plan.monitoring.export_dir | length > 0
