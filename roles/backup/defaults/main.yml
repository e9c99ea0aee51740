---
# SPDX-License-Identifier: Apache-2.0
# Where dumps, Valkey's backups and archives of events are kept, and for how long.
backup_dir: /var/lib/holdfast/backup
backup_retention:
  logical: {daily: 7, weekly: 4, monthly: 12}
  valkey: {daily: 7, weekly: 4, monthly: 12}
  events: {daily: 7, weekly: 4, monthly: 12}

# Copies in object stores.
backup_offsite: []

# From when on check.yml complains, in hours.
backup_limits:
  postgresql: {good: 30, proved: 192}
  logical: {good: 30, proved: 0}
  valkey: {good: 30, proved: 192}

# What a restored PostgreSQL must answer with true before a drill calls its backup proved.
backup_drill_probes: []

# For Prometheus.
backup_metrics_file: /var/lib/prometheus/node-exporter/holdfast_backup.prom
