---
# SPDX-License-Identifier: Apache-2.0
- name: remove | Stop etcd, delete configuration and data
  holdfast.persistence._service:
    absent_units: [etcd.service]
    absent_paths:
      - "{{ cluster_plan.etcd.data_dir }}"
      - "{{ __etcd_settings }}"
      - "{{ __etcd_bootstrap }}"
      - "{{ __etcd_drop_in }}"
      # Else a later installation would take the empty directory for lost data and refuse to start.
      - "{{ __etcd_mark }}"
