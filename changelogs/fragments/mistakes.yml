---
bugfixes:
  - patroni_cluster_info, unit - the excerpt of the journal in an error has PostgreSQL's last FATAL messages, however much Patroni wrote after them.
  - renumber.yml - refuses beside an alarm of etcd, as the other playbooks that restart Patroni do.
  - preflight - judges the ports of Valkey's exporters, and the range of ``cluster_port_postgresql_copy``.
  - patroni - fencing takes an answer at ``ansible_port`` for a sign of life, too.
  - update.yml - a restart of PostgreSQL that fails is told with the cause from the member's journal.
  - recover_secrets.yml - failed if the folder was lost as a whole, and on a cluster without monitoring.
