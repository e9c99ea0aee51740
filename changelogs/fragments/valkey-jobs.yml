---
minor_changes:
  - >-
    valkey_cluster, valkey_slots - atomic moves are cut by keys (about 50,000) and no longer by 256 slots. The slots of one of six primaries go in 5
    jobs instead of 15, which takes a third of the time.
bugfixes:
  - >-
    valkey_cluster - a node that leaves sends clients on for a moment before it is reset. Clients with an older map got ``CLUSTERDOWN Hash slot not
    served``, and valkey-py waited a quarter of a second.
