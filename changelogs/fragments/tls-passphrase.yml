---
minor_changes:
  - tls - ``HOLDFAST_CA_PASSPHRASE`` in the controller's environment keeps the keys of the authorities encrypted.
  - tls - ``tls_client_days`` gives certificates of applications a shorter life than those of hosts.
