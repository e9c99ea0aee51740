---
bugfixes:
  - valkey - a primary that was killed and started again by systemd could take back writes that ``WAIT`` had confirmed. Its start now waits
    until its replica leads (docs/spread.md). ``site.yml`` installs that wait without a restart.
  - valkey - systemd no longer ends a server that needs more than 90 s to load its data.
