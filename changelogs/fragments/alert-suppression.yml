---
bugfixes:
  - Monitoring - playbooks suppress only the alerts for the services that they are disrupting, and never one that was already pending or firing.
