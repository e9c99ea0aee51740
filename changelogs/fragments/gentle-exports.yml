---
minor_changes:
  - >-
    Exports of event stores and journals read one part at a time on a primary whose database others use, and two elsewhere; ``parallel`` is 0 for that,
    the new default. Their programs run at a low priority and write in small steps, so that writers wait less than beside ``pg_dump``.
  - Journals in Azure are read a third faster.
