---
minor_changes:
  - etcd - refuses the certificates of ``tls_revoked``, from clients and peers.
