---
minor_changes:
  - >-
    A cluster keeps its major version of PostgreSQL when its hosts are brought to the next Debian release: hosts note it, and preflight judges them by it.
