---
bugfixes:
  - monitoring - a first ``site.yml --check`` with ``monitoring_export_dir`` stopped at certificates that were not issued yet.
