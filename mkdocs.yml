---
# SPDX-License-Identifier: Apache-2.0
# The documentation site. Build it with `make docs`.
site_name: holdfast.persistence
site_description: Highly available PostgreSQL and Valkey clusters on bare metal and VMs, with Ansible
site_dir: .cache/site
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
hooks: [tools/reference.py]
theme:
  name: material
  # The site loads nothing from other servers, so it works on an isolated network.
  font: false
  features: [navigation.tabs, navigation.prune, navigation.footer, content.code.copy]
plugins:
  # By default, a search for PITR would not match "(PITR)".
  - search: {separator: '[\s\-(),:;/"]+|\.(?!\w)'}
extra_css: [site.css]
markdown_extensions:
  - tables
  - pymdownx.superfences
  - toc: {permalink: true}
nav:
  - Home: index.md
  - Get started:
      - tutorial.md
      - lab.md
      - install.md
      - secrets.md
      - automation.md
      - small_clusters.md
      - production.md
      - comparison.md
  - How-to guides:
      - Configure:
          - settings.md
          - extensions.md
          - packages.md
          - host_resources.md
          - load_balancers.md
          - fast_failover.md
          - fencing.md
          - valkey_replication.md
          - change_data_capture.md
      - Connect applications:
          - connecting.md
          - endpoints.md
          - reconnect_pools.md
          - pgbouncer_processes.md
      - Monitor:
          - status.md
          - check.md
          - report.md
          - monitoring.md
          - dashboards.md
          - slow_queries.md
          - progress.md
      - Back up and restore:
          - backup.md
          - backup_schedule.md
          - immutable_backups.md
          - restore_drill.md
          - restore_postgresql.md
          - restore_logical.md
          - find_changes.md
          - restore_valkey.md
          - disaster_recovery.md
          - standby_cluster.md
          - clone.md
      - Maintain:
          - switchover.md
          - valkey_failover.md
          - failover_drill.md
          - hosts_down.md
          - reboot.md
          - rotate_certificates.md
          - rotate_passwords.md
      - Upgrade:
          - update.md
          - upgrade_postgresql.md
          - upgrade_release.md
          - upgrade_collection.md
          - porting.md
      - Scale and replace:
          - scale_out.md
          - resharding.md
          - remove_node.md
          - replace_node.md
          - renumber.md
          - destroy.md
      - Migrate:
          - import_postgresql.md
          - import_valkey.md
          - adopt.md
          - kubernetes.md
      - Event stores:
          - events.md
          - akka.md
          - azure_migration.md
          - akka_discovery.md
  - Runbooks:
      - runbooks/index.md
      - runbooks/archiving.md
      - runbooks/backups.md
      - runbooks/certificates.md
      - runbooks/clients-cannot-connect.md
      - runbooks/commits-hang.md
      - runbooks/data-loss.md
      - runbooks/disk-full.md
      - runbooks/drift.md
      - runbooks/missing-files.md
      - runbooks/etcd-full.md
      - runbooks/etcd-member.md
      - runbooks/etcd-quorum.md
      - runbooks/host-lost.md
      - runbooks/host-resources.md
      - runbooks/import.md
      - runbooks/logical-slots.md
      - runbooks/monitoring.md
      - runbooks/no-primary.md
      - runbooks/old-transactions.md
      - runbooks/outdated-member.md
      - runbooks/power-loss.md
      - runbooks/replica-behind.md
      - runbooks/run-interrupted.md
      - runbooks/secrets-directory.md
      - runbooks/service-down.md
      - runbooks/two-primaries.md
      - runbooks/valkey-functions.md
      - runbooks/valkey-instance.md
      - runbooks/valkey-sentinel.md
      - runbooks/valkey-slots.md
      - runbooks/valkey-writes.md
  - Reference:
      - playbook_variables.md
      - roles.md
      - modules.md
      - preflight.md
      - check_rules.md
      - preconditions.md
      - alerts.md
      - drivers.md
      - compatibility.md
  - Design:
      - architecture.md
      - high_availability.md
      - guarantees.md
      - unattended.md
      - security.md
      - guard.md
      - valkey_placement.md
      - restore_consistency.md
  - Benchmarks:
      - benchmarks.md
      - benchmarks/alerts.md
      - benchmarks/backup.md
      - benchmarks/events.md
      - benchmarks/faults.md
      - benchmarks/import.md
      - benchmarks/pools.md
      - benchmarks/recovery.md
      - benchmarks/runs.md
      - benchmarks/tables.md
      - benchmarks/valkey.md
      - benchmarks/operations.md
  - Development:
      - development.md
      - testing.md
      - coverage.md
      - faults.md
      - style.md
