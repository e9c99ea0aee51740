---
bugfixes:
  - >-
    valkey, patroni, pgbackrest, backup - an empty ``password``, ``passphrase`` or ``crypt_password`` means that none is given, in every role and
    playbook. Rotation and recovery left out users of Valkey with ``password: ""``.
