---
minor_changes:
  - hba_networks - new filter that tells which networks lines of ``pg_hba.conf`` admit.
bugfixes:
  - host - ``host_firewall`` lets in the port that Ansible uses (``ansible_port``), and to PostgreSQL the networks that ``patroni_application_networks``,
    ``patroni_replication_networks`` and ``patroni_hba`` admit.
