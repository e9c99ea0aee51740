---
minor_changes:
  - >-
    valkey - a lost or damaged C(nodes.conf) is made again from what the other members know, before the instance starts (module
    holdfast.persistence.valkey_identity).
