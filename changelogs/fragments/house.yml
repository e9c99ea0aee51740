---
bugfixes:
  - The preflight accepts the rule ``database_shadowed`` in ``preflight_skip_rules``, as all others; the page of its rules explains the rule.
