---
# SPDX-License-Identifier: Apache-2.0
- name: facts | Inspect the host
  holdfast.persistence._host_probe:
  register: cluster_probe
  run_once: false
  tags: [always]
