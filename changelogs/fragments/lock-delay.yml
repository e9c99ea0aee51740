---
minor_changes:
  - switchover - advisory locks by which daemons lead are kept from everybody for ``switchover_lock_delay``, so that two nodes of Marten no
    longer project at once.
  - switchover - a candidate that lags or is coming back is awaited for ``switchover_patience`` before it is refused.
