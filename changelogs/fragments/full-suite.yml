---
bugfixes:
  - update playbook - inventories without PostgreSQL hosts are accepted.
  - restore_logical playbook - the temporary user expires after 24 hours in every time zone of the controller.
