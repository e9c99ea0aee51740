---
minor_changes:
  - unit - check mode says where a new process takes over without a stop (``restart_by``).
