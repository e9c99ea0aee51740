---
breaking_changes:
  - patroni - declared users and databases lose the attributes, memberships, settings and privileges that they do not declare.
    For existing ones, ``site.yml`` only lists these until it runs with ``confirm_revoke`` (docs/settings.md).
minor_changes:
  - patroni - ``state`` in ``patroni_users`` removes a user. Removed and ``NOLOGIN`` users lose their sessions on all members and pools.
bugfixes:
  - patroni - a run without the primary fails if users or databases would change, instead of ignoring them.
  - patroni - a new publication is rejected if one of its tables has no replica identity.
