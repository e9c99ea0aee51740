---
bugfixes:
  - The run lock holds across reboots, and for runs whose ``--limit`` excludes the first three etcd hosts.
  - endpoints and restore_postgresql playbooks - delegated tasks reach the intended host when ``ansible_host`` is derived from ``inventory_hostname``.
