---
bugfixes:
  - secret lookup - check mode refuses a missing secret wherever the real run would.
  - recover_secrets.yml - completes a folder that still has the passwords of applications.
  - export_inventory.yml - writes inventories whose hosts have ``ansible_port``.
  - patroni role - the configuration renders under ansible-core 2.18.
  - renew_pools.yml - ends well after it has renewed the pools, and heeds ``cluster_port_pgbouncer``.
  - restore_postgresql.yml - runs without ``restore_flush_valkey``.
  - patroni role - etcd's leadership leaves the primary's host, and is not handed to the same member on loopback.
  - haproxy role - far fewer new connections hang on a busy balancer of Debian 12.
deprecated_features:
  - valkey_cluster_info - the results ``keys`` are named ``key_count``, which templates can read with a dot.
