---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - >-
    preflight - the new ``invalid_text`` rule rejects host names, variables and secret files that do not match their grammar, such as a
    password that ends with a line break or a Valkey user name that contains a space. Playbooks validate their own variables in the same way,
    and the role variables that they write.
  - preflight - passwords are limited to 256 bytes, etcd passwords to 72 bytes, and passphrases and access keys to 4096 bytes.
  - etcd - values in ``etcd_extra_environment`` are quoted for systemd.
bugfixes:
  - >-
    valkey - the replication password, the zone and settings may contain spaces, and ACL rules may span several lines.
    A replication password that differs only in case is applied.
  - pgbackrest - hosts with names longer than 53 characters are authorized, and booleans in options are written as ``y`` and ``n``.
  - preflight - rejects dots in the name of an S3 bucket if the installed pgBackRest would.
  - backup - off-site uploads no longer fail if ``rate`` has a unit, such as ``5M``.
  - pgbouncer - ``pgbouncer_databases[].database`` may contain an apostrophe.
  - patroni, monitoring - values may contain characters beyond U+FFFF, such as emoji.
  - recover_secrets.yml - recovers a Valkey replication password with quotes or backslashes, and user names with punctuation.
  - kubernetes.yml - quotes the Valkey replication password and settings.
  - >-
    endpoints.yml - escapes non-ASCII characters in ``application.properties``, and rejects a Valkey password with a comma
    for a .NET application.
  - endpoints.yml - rejects a password that contains ``${`` for a Java application, because Spring would expand it.
  - restore_logical.yml - no longer drops the target database if its name is 63 bytes long.
  - restore_logical.yml - restores dumps in which the name of an owner or a schema contains a space.
  - restore_logical.yml - restores data and single tables if a schema or table name contains a dot. Quote such a name in ``restore_tables``.
