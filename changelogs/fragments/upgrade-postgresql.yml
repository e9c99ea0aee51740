---
major_changes:
  - upgrade_postgresql - new playbook that brings a running cluster to the next major version of PostgreSQL. In place replicas are built of their own
    files, clients behind the pools wait for seconds, and until they write there is a way back.
  - upgrade_postgresql - where ``pg_upgrade`` can't go, and with ``upgrade_way=logical`` anywhere, the data is copied by logical replication while
    clients work. How long clients wait for the copy does not depend on its size, and the old data stays as it is.
  - postgresql_upgrade - new module with the steps of an upgrade that happen on one host.
  - postgresql_upgrade_copy - new module with the steps by which a copy is made, follows and takes over.
  - postgresql_upgrade_rehearsal - new module that tries an upgrade on the newest backup, and says how long clients will wait.
