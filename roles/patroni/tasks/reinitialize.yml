---
# SPDX-License-Identifier: Apache-2.0
# The operator confirmed the loss of this data with confirm_restore.
- name: reinitialize | Clone the member from the restored cluster
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  block:
    - name: reinitialize | Wait until Patroni reports a leader
      holdfast.persistence.patroni_cluster_info:
        wait: "{{ cluster_plan.patroni.start_timeout }}"
        expect: {members: []}
        unit: patroni.service

    - name: reinitialize | Start the copy unless the member has already been repaired
      holdfast.persistence._patroni_prepare:
        path: "{{ cluster_plan.patroni.data_dir }}"
        cluster_name: "{{ cluster_plan.name }}"
        version: "{{ cluster_plan.platform.postgresql.version }}"
        rebuild: "{{ 'never' if __patroni_data.state == 'empty' else 'if_diverged' }}"
