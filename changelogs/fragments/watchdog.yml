---
bugfixes:
  - patroni role - requiring a watchdog without a device left the cluster without a primary. The role now loads ``softdog``,
    and the preflight rejects hosts that cannot use a watchdog.
minor_changes:
  - status.yml - shows whether each member's watchdog is armed.
