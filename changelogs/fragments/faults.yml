---
minor_changes:
  - Fault campaign - ``make faults`` breaks the lab in more than 50 ways while clients write and checks every acknowledged write, among them interrupted
    switchovers, backups, moving slots and rolling restarts, full disks, stepped clocks and a member of etcd without its data.
  - Fault campaign - ``make faults-long`` draws a schedule of overlapping faults from each seed, keeps a line of results for it, and goes on where it was.
  - Fault campaign - serializable transactions are checked for an order that explains them; Valkey's shards are watched apart.
  - patroni - a Patroni that was killed is back after half a second instead of two.
  - valkey - ``valkey_respread_after`` is 20 seconds instead of 60, so that a second loss less often meets a host with most primaries.
bugfixes:
  - haproxy - a held connection no longer waits up to three seconds for a trial connection that a dead primary refused; a failover costs clients
    about two seconds instead of more than three.
  - etcd - a member that lost its data refuses to start until ``site.yml --tags etcd`` lets it join anew, also where that happens for the second
    time; it began a cluster of its own then.
