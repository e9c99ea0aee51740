---
minor_changes:
  - status, check - the module that asks a host is smaller, and the controller evaluates what many questions share once.
  - site - a first run installs the programs beside Patroni while the cluster forms, reads the marks of the role ``host`` by one command,
    and does not look at a host again which it has just installed.
  - patroni - ``restore-wal`` does not fetch a timeline's history that the server has, which shortens a promotion.
