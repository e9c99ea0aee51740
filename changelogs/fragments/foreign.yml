---
minor_changes:
  - Lab - ``HOLDFAST_LAB_CONNECTION=ssh`` makes hosts as people have them, and ``make foreign`` walks through the journeys on them, as an unprivileged
    user with the installed collection.
