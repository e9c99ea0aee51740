---
major_changes:
  - all playbooks - have a contract, ``playbooks/specs/NAME.yml``. A misspelt variable is refused with the nearest name, a value that is not
    allowed, a tag that no play has, and a run without a host that the playbook works on, all before anything changes. ``-e help=true``
    prints what a playbook takes.
  - contract - new module that does this.
breaking_changes:
  - backup - ``set_type``, ``set_engines`` and ``set_upload`` are called ``backup_type``, ``backup_engines`` and ``backup_upload``.
  - restore_drill - ``drill_engines`` is called ``restore_drill_engines``.
  - restore_postgresql - ``restore_set`` is called ``restore_label``, as in the other restores.
minor_changes:
  - preflight - refuses text for a number, a truth value, a list or a mapping; ansible-core takes it for valid and hands the text to the role.
bugfixes:
  - update - ``-e update_pakages=false`` upgraded packages; ``restore_prbes`` left the proof out.
  - backup - without a backup host and repository, and with an engine that no host backs up, it ended without an error.
  - backup - ``-e set_engines=[valkey]`` was taken for letters and backed nothing up; lists may be text now.
  - remove_node, replace_node - what they refuse was left out with ``--limit``.
  - remove_node - ``--tags`` of a tier that the host is not in is refused; it did nothing.
