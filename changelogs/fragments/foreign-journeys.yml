---
bugfixes:
  - secret lookup - check mode refuses a missing secret wherever the real run would.
  - recover_secrets.yml - completes a folder that still has the passwords of applications.
