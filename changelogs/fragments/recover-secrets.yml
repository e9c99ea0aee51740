---
minor_changes:
  - recover_secrets.yml - makes a lost folder of secrets again from the hosts of a standing cluster, and begins the rotation to a new authority.
  - postgresql_passwords - takes a SCRAM verifier in place of a password that only its owner knows.
