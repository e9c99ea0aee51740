---
bugfixes:
  - The run lock holds across reboots, and for runs whose ``--limit`` excludes the first three etcd hosts.
