---
minor_changes:
  - >-
    ``upgrade_postgresql.yml`` in place lets clients wait for less, and writes the primary's catalogs to no file on the controller.
    The module ``postgresql_upgrade`` takes them by the option ``catalogs``.
bugfixes:
  - >-
    ``upgrade_release.yml`` continues on a host whose packages are half installed, as after a loss of power, and waits for the apt of a killed run.
  - >-
    ``upgrade_postgresql.yml`` continues after a run that was killed when it had paused Patroni or the pools and had stopped nothing yet.
  - >-
    ``upgrade_postgresql.yml`` in place returns to the old version if no replica has received everything.
    Before, it noticed that only after the new version had written to the primary's data.
