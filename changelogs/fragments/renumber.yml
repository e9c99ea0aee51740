---
minor_changes:
  - renumber.yml - carries a standing cluster to new addresses of its hosts, of one or of all at once.
  - etcd_member - the state ``moved`` tells the cluster another address of a member.
  - preflight - refuses another ``cluster_address`` for a host that the cluster knows (``address_moved``); ``check.yml`` names members that
    others look for elsewhere (``member_address``).
  - patroni - a host with a member of etcd asks that member first, which knows where the others are.
