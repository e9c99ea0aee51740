---
bugfixes:
  - upgrade_postgresql, upgrade_release - rebuild the indexes whose recorded collation version differs from the installed one.
