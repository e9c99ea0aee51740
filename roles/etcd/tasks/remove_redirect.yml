---
# SPDX-License-Identifier: Apache-2.0
- name: remove_redirect | Stop redirecting peer traffic
  holdfast.persistence._service:
    absent_units: ["{{ __etcd_redirect_unit | basename }}"]
    absent_paths: ["{{ __etcd_redirect_unit }}", "{{ __etcd_redirect_rules }}"]
