---
# SPDX-License-Identifier: Apache-2.0
- name: remove | Delete the host's certificates
  holdfast.persistence._service:
    absent_paths: ["{{ cluster_plan.tls_dir }}"]
