---
bugfixes:
  - Generated secrets, certificates and backups fetched from an off-site copy are flushed to disk before they are used.
    A power failure of the controller could lose a password or a repository passphrase that the hosts already had.
  - valkey role - instances start after a power failure that has left zero bytes at the end of the AOF.
