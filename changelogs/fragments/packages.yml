---
major_changes:
  - cluster role - ``cluster_postgresql_version`` selects the major version of a new cluster, and the target of ``upgrade_postgresql.yml``.
  - host role - ``host_package_source`` adds PGDG (untested) or your own signed apt repository.
minor_changes:
  - cluster role - features depend on the installed or available version of each component instead of the Debian release.
  - host role - ``host_allow_untested_os`` permits Ubuntu 24.04 and 26.04, which are untested.
