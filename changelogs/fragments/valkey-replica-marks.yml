---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - valkey_cluster, valkey_slots - repairing an interrupted slot migration no longer fails with "did not converge within 0 s" when a replica
    has just completed a full synchronization.
