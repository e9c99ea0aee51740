---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - reconnect_pools.yml - fail before contacting any host if ``reconnect_pools_database`` is not set.
