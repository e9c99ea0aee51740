---
# SPDX-License-Identifier: Apache-2.0
- name: Export the host's metrics, or remove the exporters
  ansible.builtin.include_tasks: "{{ 'configure.yml' if cluster_plan.monitoring.enabled else 'remove.yml' }}"
  when: cluster_plan.monitoring.enabled or cluster_plan.monitoring.has_exporters

- name: Prepare an external Prometheus
  ansible.builtin.include_tasks: export.yml
  when: cluster_plan.monitoring.export_dir | length > 0
