---
bugfixes:
  - >-
    status.yml, check.yml, holdfast-metrics - waited for up to two minutes behind a pool that has no server, and said nothing meanwhile.
