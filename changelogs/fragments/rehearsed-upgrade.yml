---
breaking_changes:
  - >-
    ``upgrade_postgresql.yml`` goes in place only after a rehearsal (``-e upgrade_action=rehearse``) that worked and is younger than a day;
    ``-e upgrade_accept=rehearsal`` goes without. The catalogue has the verdict.
