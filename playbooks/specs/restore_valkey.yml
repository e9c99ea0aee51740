---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Restore the Valkey cluster from a backup
    description:
      - The cluster does not need to have the same number of shards as the backup.
      - To resume after an interruption, rerun the playbook with restore_unfinished=resume.
      - Use --check for a dry run.
    options:
      confirm_restore:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      restore_action:
        description: Whether to restore a backup or roll back the last restore.
        type: str
        choices: [restore, rollback]
        default: restore
      restore_unfinished:
        description: >-
          What to do if an earlier restore is unfinished and clients may have changed the data since. Use resume to finish it and keep the changes,
          or restart to restore the data again.
        type: str
        choices: [fail, resume, restart]
        default: fail
      restore_label:
        description: Label of the backup to restore. Defaults to the latest valid backup. An interrupted restore resumes with its original backup.
        type: str
        default: ""
      restore_existing:
        description: How to handle existing keys.
        type: str
        choices: [refuse, replace, flush]
        default: refuse
      restore_verify_keys:
        description: Number of keys per shard to verify against the backup file. Set to 0 to verify all keys.
        type: int
        default: 1000
needs: [[backup], [valkey]]
hosts: {uses: [first backup host], requires: [first backup host]}
advice: Run check.yml to verify the cluster's health.
