---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rehearse a restore
    description:
      - Restores the newest backup of each engine on the backup host, where nobody uses it, looks whether it is good and writes the verdict.
      - Fails where a backup is not proved.
    options:
      restore_drill_engines:
        description: Engines whose backups are restored; all if not given.
        type: list
        elements: str
        choices: [postgresql, logical, valkey, events]
        default: []
# Names of earlier releases.
renamed:
  drill_engines: restore_drill_engines
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup]]
hosts: {uses: [first backup host], requires: [first backup host]}
