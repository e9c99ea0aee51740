---
major_changes:
  - upgrade_release.yml - brings all hosts to the next Debian release, one after the other, while the others serve.
