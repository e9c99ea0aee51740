---
bugfixes:
  - Virtual IP - a load balancer that is partitioned from its peers gives up the address if another machine has it, or if it
    receives nothing from peers that are still on the network.
    It used to attract all clients for up to 30 seconds, although it could not reach the primary.
