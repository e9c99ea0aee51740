---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore the Valkey cluster from a backup
    description:
      - Into as many shards as the cluster has. Run it again after an interruption.
      - With --check it only says what it would do.
    options:
      confirm_restore:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      restore_action:
        description: Restore, or undo the last restore.
        type: str
        choices: [restore, back]
        default: restore
      restore_label:
        description: The backup; the newest good one if not given, or the one whose restore is unfinished.
        type: str
        default: ""
      restore_existing:
        description: What becomes of keys that are there.
        type: str
        choices: [refuse, replace, flush]
        default: refuse
      restore_compare:
        description: How many keys of each shard are compared with the file; 0 compares all.
        type: int
        default: 1000
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [valkey]]
hosts: {uses: [first backup host], requires: [first backup host]}
