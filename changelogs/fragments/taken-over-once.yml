---
bugfixes:
  - >-
    unit - forgot that a new process had taken over (``restart_by``), so after a change of PgBouncer's limits every run of ``site.yml`` let another one
    take over.
