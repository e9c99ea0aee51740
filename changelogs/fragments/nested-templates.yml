---
bugfixes:
  - A template inside a list or dictionary in ``--extra-vars`` is no longer rejected as a string where a number is expected.
