---
bugfixes:
  - remove_node.yml - judge the inventory that the host leaves by preflight's own rules, before any host is asked. One of five
    etcd members used to leave four, which site.yml then refused.
  - replace_node.yml - run the whole preflight before Valkey forgets anything.
  - valkey_cluster, preflight - as many primaries as survive the loss of any host. Nine instances on three hosts were four primaries,
    which the preflight refused with a remedy that was met already, and for which check.yml named a repair that could not be.
  - restore_postgresql.yml - with ``--check`` the plan sees what a real run would meet. Beside a running PostgreSQL it used to fail.
