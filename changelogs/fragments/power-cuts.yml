---
bugfixes:
  - Generated secrets, certificates and backups fetched from an off-site copy are flushed to disk before they are used.
    A power failure of the controller could lose a password or a repository passphrase that the hosts already had.
  - valkey role - instances start after a power failure that has left zero bytes at the end of the AOF.
  - valkey role - a power failure could destroy ``nodes.conf``. At an instance's next start, the file moves to the
    subdirectory ``cluster``, where writes are synchronous.
  - valkey_cluster, valkey_slots - an interrupted reshard is resumed even if a replica is still waiting for its full synchronization.
  - valkey role - after a power failure of all hosts, primaries no longer wait for an election that cannot happen.
  - patroni role - the creation of a replica starts again after a power failure, and ``site.yml`` recovers from an interrupted bootstrap.
    Both left a partial data directory that had to be deleted by hand.
