---
minor_changes:
  - patroni - refuses, before anything is sent, a library in ``shared_preload_libraries`` that a host has not, and ``huge_pages`` that a host
    does not keep. PostgreSQL would not have started again.
  - preflight, patroni - refuse a database whose name the pools answer with another one, such as ``orderdb_ro`` beside ``orderdb``.
  - check - says where the user of pg_rewind lacks rights.
  - postgresql_settings - ``library_dir``, to judge libraries and huge pages of the host.
  - postgresql_replication_check - ``rewinds``, to judge the rights of the user of pg_rewind.
bugfixes:
  - patroni - the user ``rewinder`` has the rights that pg_rewind needs after every run; they were there only in a cluster that Patroni had
    made, so that after an adoption a diverged primary could not be rewound.
  - patroni - settings with which PostgreSQL can't start are taken back in one run, which waited for the members first.
  - patroni - an extension that has to be preloaded waits for the restart with a word, in place of failing in the middle of the role.
  - patroni, adopt - passwords of users are sent as SCRAM verifiers, so that none is in the journal whatever ``log_statement`` or pgaudit says.
