---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - pgbackrest role - the number of processes now depends on the host's cores, unless ``pgbackrest_process_max`` is set.
  - host role - reserve huge pages on members with at least 8 GB of ``shared_buffers``. Set ``host_reserve_huge_pages`` to turn this off.
  - check playbook - the ``wal_retention_space`` rule warns if a stalled replication slot could fill the disk.
bugfixes:
  - patroni role - a small change in a host's memory, as after a kernel update, no longer requires a restart.
  - patroni role - if the WAL shares its file system with the tables, the tuned ``max_slot_wal_keep_size`` is 1/16 of it instead of 1/4.
