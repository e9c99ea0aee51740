---
minor_changes:
  - host - packages and needrestart no longer restart the cluster's services by themselves, as unattended upgrades did on all hosts at once
    (``host_hold_restarts``). ``update.yml`` restarts what runs an old program.
  - check - rule ``restarts_held`` says where packages may still restart them.
