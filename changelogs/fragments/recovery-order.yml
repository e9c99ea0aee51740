---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - disaster_recovery playbook - start monitoring and Valkey before waiting for the replicas.
  - restore_postgresql and disaster_recovery playbooks - replicas without data restore a backup from object storage at the same time as the primary.
    The new ``restore_parallel_replicas`` variable controls this.
bugfixes:
  - After a restore, a clone or a disaster recovery, the primary no longer keeps all WAL until every replica has been copied if a repository lacks the stanza.
