---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - valkey_backup, valkey_cluster, valkey_restore, valkey_slots - use ``username`` for data transfers even if ``password`` is omitted.
    They ran as the default user.
