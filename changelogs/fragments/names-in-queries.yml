---
bugfixes:
  - >-
    patroni - a database in PostgreSQL whose name the pools answer with another one (``orderdb_ro``) was never found on a running cluster.
