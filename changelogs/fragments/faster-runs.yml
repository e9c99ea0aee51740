# SPDX-License-Identifier: Apache-2.0
---
minor_changes:
  - Playbooks reuse the module payloads that earlier runs on the same controller have built.
  - site.yml compares the files and systemd units of all roles in one module execution per host, as long as nothing has changed.
  - status.yml and check.yml import only the code for a host's own queries, and read all of its certificates with one process.
  - switchover.yml no longer gathers facts or queries Patroni and PgBouncer twice, and the former leader reports sooner that it is streaming.
  - Requests to Patroni's REST API no longer wait 40 ms for a delayed TCP acknowledgment.
  - site.yml checks archiving once instead of twice if backup hosts manage all repositories, and reloads systemd less often during an installation.
  - The controller caches the bytecode of the collection instead of compiling it in every run.
