---
minor_changes:
  - docs/development.md - the map of the code, and how a module, a role, a playbook and a test are made.
  - docs/style.md - the language of names, messages and documents; a test refuses task names with "it" and unclear turns.
  - Names of tasks say what the task does, without "it", and messages and documents say things plainly; whoever starts at a task by name
    (``--start-at-task``) looks the new name up.
  - docs/index.md - the documents in groups, start, operate, recover, understand, develop.
