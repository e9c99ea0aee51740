---
minor_changes:
  - patroni - add the synchronous mode ``remote_apply``, and ``patroni_reporting`` for a reporting replica.
breaking_changes:
  - patroni - ``hot_standby_feedback`` is now on, and ``max_standby_streaming_delay`` is 10 s.
  - haproxy - a replica that is more than ``haproxy_read_only_max_delay`` (15 s) behind loses its connections.
bugfixes:
  - haproxy - port 5002 had no server in the mode ``synchronous`` with Patroni 4.
  - patroni - ``patroni_parameters`` had no effect on computed parameters such as ``work_mem``.
