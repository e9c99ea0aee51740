---
minor_changes:
  - valkey_failover - a new module that lets a replica take over, planned, forced or by takeover.
  - valkey_forget - a new module that makes a cluster forget the instances of a lost machine.
  - valkey_config - the result C(restart) has C(program) where the server's program was replaced on disk.
  - valkey - settings and programs that need a restart are rolled, replicas first; check mode lists them.
  - update.yml, remove_node.yml, replace_node.yml, rotate_passwords.yml - new playbooks, for Valkey.
  - preflight - refuses application users with the name of a user of the collection's own.
