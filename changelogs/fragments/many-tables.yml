---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - backup role - listing the backups no longer keeps the file list of every retained dump in memory.
