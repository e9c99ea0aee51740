---
security_fixes:
  - >-
    Privileged PostgreSQL sessions no longer use the ``search_path`` or other settings of an application's database. Its owner could have a
    function run as ``postgres``, even by ``site.yml --check``.
  - >-
    Triggers, checks and index expressions no longer run as the superuser during event imports, probes, ``clone_sql``, a schema's ``sql`` file,
    or when a logical restore loads rows. See "Application code" in ``docs/security.md`` for the remaining limits.
  - >-
    Database names, and the stored settings of databases and roles, can no longer change the connection or the SQL of a restore, an upgrade or
    an adoption.
  - A logical upgrade no longer builds statements from the comment on a publication that an application created.
  - >-
    check.yml - reads a Marten event store only as its owner, and ignores the ``search_path`` on pooled connections. In a shared database, one
    application's code could run as another application.
breaking_changes:
  - >-
    ``clone_sql`` runs with the privileges of the database's owner unless the entry has a ``role``. Probes run read-only and without superuser
    privileges. The user name ``holdfast_limited`` is reserved.
bugfixes:
  - >-
    A major upgrade no longer keeps clients locked out if the initial statistics cannot be collected. On PostgreSQL 16, it also analyzes
    indexes whose functions depend on the ``search_path``.
  - The subscription of a logical upgrade no longer uses the ``role`` and timeouts of the database that it copies.
