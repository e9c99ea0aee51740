---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Back up now
    description:
      - Every engine, one set, one id in the catalogue.
    options:
      backup_type:
        description: How PostgreSQL is backed up.
        type: str
        choices: [full, diff, incr]
        default: full
      backup_engines:
        description: Engines that are backed up; all that have a backup job if not given.
        type: list
        elements: str
        choices: [postgresql, logical, valkey]
        default: []
      backup_upload:
        description: Whether the set is carried off site as well.
        type: bool
        default: false
      confirm_expire:
        description: >-
          The cluster's name, to let retention also expire the last backup of an earlier cluster and the last one without page checksum
          errors.
        type: str
        default: ""
# Names of earlier releases.
renamed:
  set_type: backup_type
  set_engines: backup_engines
  set_upload: backup_upload
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup, postgresql]]
hosts: {uses: [backup, postgresql], requires: [first backup host], limit: any}
