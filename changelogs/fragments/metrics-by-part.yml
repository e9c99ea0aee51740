---
bugfixes:
  - >-
    holdfast-metrics - ended if an answer was not built as expected. Now only that part is missing, and ``holdfast_collect_failed`` names it.
    While one Valkey server loads its data, the others of the host tell of themselves.
