---
# SPDX-License-Identifier: Apache-2.0
- name: respread | Install the timer that spreads the primaries over the hosts
  holdfast.persistence._service:
    programs: ["{{ cluster_plan.valkey.respread_program }}"]
