---
security_fixes:
  - >-
    host - the internal ports were open to hosts of the groups ``application`` and ``standalone``, and Valkey's bus to hosts without Valkey.
    ``host_firewall_open`` admits such a host where it needs one of these ports.
  - >-
    haproxy - two busy ports, or connections to the statistics, could take all connections of the process and fail the check that holds
    the virtual address. The statistics take 100 connections at most now.
  - preflight - ``backup_plain_http`` refuses an ``http://`` endpoint in ``pgbackrest_repositories``, too.
  - host - a run that was killed while it changed the firewall left the host without any rules. The former rules return now.
minor_changes:
  - "etcd - new ``etcd_peer_name``: with ``tls_provider: own`` members demand that name of each other."
  - host - ``host_firewall`` refuses a ``host_firewall_management`` that leaves out the address of the run's own SSH connection.
  - in_networks - new filter that tells whether an address lies in one of several networks.
  - >-
    haproxy - keepalived drops adverts that have passed a router, if all balancers are in the IPv4 network of the virtual address.
    If that network routes between its own hosts, set the new ``haproxy_vip_check_ttl`` to false before the upgrade.
