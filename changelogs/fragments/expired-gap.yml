---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - check - WAL that is missing before the oldest backup is no ``backup_archive_gap``. A promoted replica can archive an expired segment again.
