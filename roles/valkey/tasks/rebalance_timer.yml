---
# SPDX-License-Identifier: Apache-2.0
- name: rebalance_timer | Install the valkey-respread timer
  holdfast.persistence._service:
    programs: ["{{ cluster_plan.valkey.rebalance_program }}"]
