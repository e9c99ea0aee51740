---
minor_changes:
  - haproxy role - each balancer has an HTTP health endpoint on ``cluster_port_haproxy_health`` (5008).
  - haproxy role - ``haproxy_vip_command`` moves a cloud's floating IP with the virtual IP address.
bugfixes:
  - haproxy role - the virtual IP address keeps a holder if the checks of all balancers fail at once.
