---
bugfixes:
  - The alert ``PostgreSQLMemberDown`` also fires for a server that lets nobody in while Patroni says that it runs. No alert named such a replica before.
  - On Debian 12 the exporters of Valkey log in to their servers. Two panels of Valkey's dashboard were empty there.
  - >-
    Valkey's modules and the programs on hosts trust the authority in ``ca_cert`` alone, as the clients of Patroni and etcd do, and no longer read those of
    the system for each connection. ``server_name`` works with the library of Debian 12, too.
  - >-
    The alerts of full disks see those under ``/mnt`` and ``/media``, and those that are mounted within a data directory, such as one for WAL.
