---
release_summary: >-
  The second version: restores to a time, a name or a transaction, backups with drills, rolling updates, sites, event stores, manifests for Kubernetes,
  and a contract for the variables of every playbook. Read breaking_changes and docs/upgrade.md before the upgrade.
