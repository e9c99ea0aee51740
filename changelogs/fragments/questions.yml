---
minor_changes:
  - >-
    status.yml, check.yml, report.yml - ask each host once, in one process, all that they want to know. They take a third of the time, and one
    server that answers late holds nothing else up.
  - status - new module with all questions of a status screen.
