---
bugfixes:
  - host - reordering the hosts of an inventory no longer rewrites and reloads the firewall rules. The first run after the upgrade may reload them once.
