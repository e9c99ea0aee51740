---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - remove_node.yml now fails if ``--limit`` excludes all other hosts of a group that the host is leaving.
    It used to skip the safety checks, the switchover and the Valkey slot migration, and still delete the host's data.
  - replace_node.yml now rejects ``--limit``. Limited to the new host, it skipped its checks and left the failed Valkey nodes in the cluster.
