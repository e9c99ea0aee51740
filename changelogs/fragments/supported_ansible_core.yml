---
minor_changes:
  - "ansible-core 2.18 to 2.21 are allowed by ``requires_ansible``, which has an upper bound now; ``make matrix`` runs each.
    Under 2.18 playbooks need ``jinja2_native = true`` and refuse to run without it: that release otherwise makes text of numbers
    that templates compute."
