---
bugfixes:
  - valkey - on Debian 12 a run that changed users or passwords crashed instances of Valkey 8.0.1 on all hosts, and failed.
    Servers before 8.1 now get their users one by one.
