---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - valkey role - a primary whose files were deleted, truncated or reverted to a snapshot no longer erases its replicas after a quick restart,
    in either mode.
  - valkey role - a replica stops if its primary fails before their first synchronization, so that Sentinel does not promote it.
  - valkey_failover - the ``force`` and ``takeover`` modes reject a replica that lacks data which another reachable node holds.
breaking_changes:
  - valkey role - a primary hands over to a running replica on every restart, including a clean one.
    The ``replication`` user can now run ``CLUSTER NODES`` and ``CLUSTER FAILOVER``.
