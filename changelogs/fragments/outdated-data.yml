---
bugfixes:
  - >-
    patroni role - a member whose data is older than the cluster's, for example after a VM was reverted to a snapshot, could become
    primary, and the other members were rewound to match it. Patroni now starts on such a member only after another one is the leader.
    ``systemctl start patroni`` fails while the member is waiting for a leader or for etcd, and systemd keeps retrying.
  - patroni role - a member without data no longer runs ``initdb`` if etcd has lost its keys, or while another member is down or excluded.
  - etcd role - a majority of members without data no longer creates a new cluster while another member may hold the existing one.
