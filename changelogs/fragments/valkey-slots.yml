---
minor_changes:
  - valkey_slots - a new module that assigns slots by layout, weight and pin, and drains primaries.
  - valkey_cluster, valkey_slots - slots do not move where ``maxmemory`` has no room for them (``check_room``).
  - valkey_cluster, valkey_slots - data does not go to servers of an older major version, which can't read it; a primary that is older
    than its replica keeps leading until it is upgraded.
  - valkey_cluster, valkey_slots - moving key by key keeps a slot open for one round of keys only, and goes slot by slot to a node that
    has none yet, so that clients know it before they are asked to follow.
  - valkey_cluster - contradictions in the declaration and ``migration=atomic`` with servers before 9.0 are refused before anything is
    touched.
  - valkey_cluster - servers that had been up for a while serve as soon as they agree, not 5 seconds later.
bugfixes:
  - valkey_cluster - keys are moved to the port that a server has now, also when the others have not heard of it.
  - valkey_cluster, valkey_slots - no server gives and takes slots at the same time; two that did, key by key, waited for each other, and
    Valkey 9.1.2 ended with a failed assertion.
