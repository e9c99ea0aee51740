---
major_changes:
  - restore_postgresql - new playbook that takes the whole cluster to a time, LSN, transaction, restore point or backup, keeps the old
    data aside, goes on after an interruption or goes back.
  - pgbackrest_restore - new module with the steps of a restore that happen on one host.
