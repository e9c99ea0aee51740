---
bugfixes:
  - progress - a rate or a total next to nothing ended the line that tells how far work is with an error.
