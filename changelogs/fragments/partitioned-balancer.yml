---
bugfixes:
  - Virtual IP - a load balancer that is partitioned from its peers gives up the address if another machine has it.
    It used to attract all clients for up to 30 seconds, although it could not reach the primary.
