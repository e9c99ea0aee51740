---
minor_changes:
  - >-
    preflight - each host is asked whether the packages that it needs can be had, on freshly fetched lists in a temporary folder, in check
    mode as well; what no package source has is named with host, release and remedy before anything changes (``package_unavailable``).
    The module ``package_probe`` does it.
  - >-
    host - packages of optional features come only where the feature is declared - ``rclone`` with ``backup_offsite``, keepalived with
    ``cluster_vip``, the servers of an engine on backup hosts where the inventory has that engine.
  - site.yml - a host that fails in the first tier stops the run for all.
bugfixes:
  - Debian 14 can be installed while it has no ``rclone``; a backup host failed there, and the others three minutes later.
