---
bugfixes:
  - >-
    ``switchover.yml`` no longer says that the former primary still leads if the new one only took too long.
