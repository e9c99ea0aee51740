---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Run a restore drill
    description:
      - Restores the latest backups to isolated instances on the backup host, verifies the data and records the results.
      - Fails if a backup cannot be verified.
    options:
      restore_drill_engines:
        description: Data stores whose backups are tested. By default, all are tested.
        type: list
        elements: str
        choices: [postgresql, valkey, events]
        default: []
      restore_drill_timeout:
        description: Number of seconds without progress after which the drill fails. Its total duration is not limited.
        type: int
        default: 7200
needs: [[backup]]
hosts: {uses: [first backup host], requires: [first backup host]}
