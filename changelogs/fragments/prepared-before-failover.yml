---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - restore_postgresql.yml, clone.yml - restore to a target at which a prepared transaction was open shortly before a failover.
