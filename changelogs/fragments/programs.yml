---
minor_changes:
  - program - new action that installs the collection's programs on hosts, each in a folder of its own with the code that it imports, and runs
    their units. It replaces the import lists of five roles.
  - program_folders - new module that replaces such folders as a whole.
  - check - names programs on hosts that are missing, edited or of another build than the collection (``program_current``).
  - Every program on a host tells its version, ``python3 -I /usr/local/lib/holdfast/programs/NAME --version``.
  - unit - new option ``starts`` for units that the unit starts, whose files systemd has to have loaded too.
  - A feature that is turned off (``patroni_guard``, ``patroni_follow``, ``patroni_fencing_command``, ``patroni_etcd_leader_away``,
    ``valkey_respread``) takes its program, units and settings off the hosts.
  - patroni_switchover - members are woken at the same time; one that is down no longer delays the others.
bugfixes:
  - remove_node - with ``--tags valkey`` or ``--tags patroni`` the code that other programs of the host used was deleted, and backup jobs
    and new replicas from backups failed.
  - A changed service of a timer was not loaded by systemd until something else reloaded it (``valkey-respread.service``).
  - etcd-leader-away - a certificate that is not trusted is told, in place of being taken for a Patroni that does not run.
