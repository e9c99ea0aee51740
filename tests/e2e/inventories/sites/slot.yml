---
# SPDX-License-Identifier: Apache-2.0
# A logical slot that both sites declare, and that only the primary site has.
all:
  vars:
    patroni_databases: [{name: feed}]
    patroni_logical_slots: [{name: feed, database: feed}]
