---
minor_changes:
  - >-
    site - once a run has found everything in order, the next ones ask each host once whether anything differs from that, and go through the tiers
    only then. ``site_all_tiers=true`` goes through them in any case, and so does a run after ``site_all_tiers_after`` days.
  - settled - new module that tells whether a host is as the last complete run left it.
bugfixes:
  - host - firewall rules that somebody had changed or deleted in the kernel stayed so, as their unit was still active.
