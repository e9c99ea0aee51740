---
# SPDX-License-Identifier: Apache-2.0
- name: respread | Install the valkey-respread timer
  holdfast.persistence._service:
    programs: ["{{ cluster_plan.valkey.respread_program }}"]
