---
# SPDX-License-Identifier: Apache-2.0
# With HOLDFAST_MONITORING=1, the backup host is also the monitoring host.
plugin: ansible.builtin.constructed
strict: true
groups:
  monitoring: "'backup' in group_names and lookup('ansible.builtin.env', 'HOLDFAST_MONITORING') == '1'"
