---
breaking_changes:
  - Preflight - reject a virtual IP or a new host address on which another machine answers, and a keepalived, HAProxy, PgBouncer or
    Prometheus configuration that serves something else.
bugfixes:
  - Playbooks no longer modify a host of a running cluster with the same name, such as a production address left in a copied inventory.
  - destroy.yml, remove_node.yml - do not delete running services on a host that the collection has not configured.
  - remove_node.yml, rotate_certificates.yml, rotate_passwords.yml - fail instead of deploying a changed ``cluster_vip`` that preflight has not checked.
  - Removing a load balancer or monitoring no longer stops a keepalived or Prometheus that the collection has not configured, or deletes its files.
