---
major_changes:
  - Fast failover - a primary whose host crashes, freezes or is partitioned is replaced within seconds, instead of after the leader lock expires.
    It is enabled in the ``fast`` timing profile, and ``patroni_primary_lease`` sets the lease or disables it.
breaking_changes:
  - Fast failover - a primary whose VM or network stalls for more than 3 seconds now fails over. Raise ``patroni_primary_lease`` if such pauses are routine.
