---
minor_changes:
  - events_import.yml - import exports in ``jsonl`` format. Such exports now contain the same tables as an archive, and omit NULL columns.
    Those of release 0.3 still cannot be imported.
