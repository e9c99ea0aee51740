---
minor_changes:
  - Operations - the new ``failover_drill.yml`` playbook injects faults into a running cluster, and reports the downtime and the lost writes of each.
