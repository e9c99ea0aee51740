---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - roles - convert strings to numbers and booleans, so that ``-e patroni_start_timeout=600`` and ``host_firewall=false`` in an INI inventory work.
