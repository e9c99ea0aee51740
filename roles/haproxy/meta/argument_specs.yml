---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Routes PostgreSQL connections by role, and holds the virtual address
    description:
      - HAProxy listens on 5000 (read-write, to the primary), 5001 (read-only, to replicas), 5002 (synchronous replicas)
        and 7000 (statistics and C(/metrics) over HTTPS, with a client certificate).
      - It asks Patroni over HTTPS, with certificates verified both ways, and passes TCP through to PostgreSQL, whose TLS the client sees.
      - If C(cluster_vip) is set, keepalived holds that address on one balancer.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      haproxy_timing:
        description: Timing profile for the checks, see C(cluster_timings). Computed if not given, from C(patroni_timing).
        type: str
        choices: [fast, standard, patient]
      haproxy_listen_address:
        description: Address to listen on; C(*) is every IPv4 address, which the virtual address needs.
        type: str
        default: "*"
      haproxy_max_connections:
        description:
          - Connections to each of the ports for PostgreSQL. More wait in the kernel's queue.
          - The process has room for all ports at once, so that busy ports do not fail the check that holds the virtual address.
          - That takes six descriptors for each of these connections, and 1200 more. With a lower hard limit HAProxy takes fewer connections in all.
        type: int
        default: 4000
      haproxy_source_max_connections:
        description:
          - Connections to each of these ports from one address; more are closed. 0 means no limit.
          - Computed if not given, as half of O(haproxy_max_connections).
          - PgBouncer of the host itself has no such limit.
        type: int
      haproxy_member_max_connections:
        description: Connections to one PostgreSQL member for each port; more wait in HAProxy. 0 means no limit.
        type: int
        default: 0
      haproxy_hold:
        description:
          - Seconds that a new connection waits while no member can take it, before it is closed.
          - It should be longer than a failover, so that PgBouncer sees a slow connection and no failed one. 0 closes at once.
          - Computed if not given, from Patroni's timings as ttl + loop_wait + 10.
        type: int
      haproxy_read_only_max_lag:
        description: How much WAL a replica may lag behind and still serve port 5001; a number of bytes or with a unit (kB, MB, GB).
        type: str
        default: 16MB
      haproxy_read_only_max_delay:
        description: How many seconds a replica's replay may be behind before ports 5001 and 5002 close its connections; V(0) for no limit.
        type: int
        default: 15
      haproxy_read_only_fallback:
        description: Whether port 5001 leads to the primary while no replica is usable.
        type: bool
        default: true
      haproxy_synchronous_check:
        description:
          - Patroni's endpoint that tells who serves port 5002. C(/quorum) for quorum commit, where every synchronous candidate counts;
            C(/sync) for plain synchronous replication. If empty, it follows from C(patroni_synchronous_mode).
        type: str
        default: ""
      haproxy_hard_stop_after:
        description: Seconds after which a process that a reload replaced ends, with the sessions it still has. It no longer checks members.
        type: int
        default: 1800
      haproxy_log_level:
        description: Least severity that is logged to the journal. C(notice) has changes of state and errors, C(info) every session.
        type: str
        choices: [emerg, alert, crit, err, warning, notice, info, debug]
        default: notice
      haproxy_liveness_port:
        description: Port on 127.0.0.1 where the virtual address's check asks whether HAProxy is alive.
        type: int
        default: 5009
      haproxy_vip_command:
        description:
          - A program and its arguments, which a balancer runs as root when it takes the virtual IP address, for example to move a cloud's floating IP.
          - It gets C(HOLDFAST_VIP), C(HOLDFAST_HOST) and C(HOLDFAST_ADDRESS) in its environment, and is retried until it succeeds or the address moves on.
        type: list
        elements: str
        default: []
      haproxy_vip_router_id:
        description: VRRP identifier of the virtual address, 1 to 255; unique among the VRRP groups of the network.
        type: int
        default: 51
      haproxy_vip_preempt:
        description: Whether the virtual address returns to the first balancer of the inventory when that comes back, dropping every connection.
        type: bool
        default: false
      haproxy_vip_advert_interval:
        description: Seconds between keepalived's signs of life; about three missed ones move the address.
        type: float
        default: 0.5
      haproxy_vip_check_ttl:
        description:
          - Whether keepalived drops adverts that have passed a router, which it sees by a TTL below 255.
          - Computed if not given, as true if the virtual address is of IPv4 and all balancers have addresses in its network.
          - Set it to false if that network routes between its own hosts, or each balancer takes the address for itself.
          - Not for IPv6, where keepalived sends with the system's hop limit.
        type: bool
