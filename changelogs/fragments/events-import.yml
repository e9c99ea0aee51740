---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - event_store_import - a store of Marten 9 takes an archive of Marten 7 or 8. The import failed at the column ``snapshot`` of streams.
  - >-
    event_store_import - the daemon's progress comes along only with the projections' documents, and never replaces a store's own.
    If the documents lay in another schema, the daemon never projected the imported events, and a second run set the progress back.
    Rebuild the projections of a store that was imported in that way.
  - >-
    event_store_import - the run after a killed one adds the tags, tag versions, identities and natural keys of events that are there
    already, and lifts ``HighWaterMark``; the new result ``completed`` names them. Import an archive again if its import was ever killed.
  - event_store_import - carried tables are imported, or refused by name, also with ``append`` and in a store that has events. They were left out.
  - >-
    restore_logical, events_import, akka_import, akka_azure_migrate - the temporary superuser ``restorer`` is removed also if the restore
    or the import is refused or fails.
  - >-
    patroni - the users that run the daemons of ``patroni_event_stores`` get ``long_sessions``. The timeout of idle transactions deposed a
    daemon that leads by a transaction every 10 minutes. ``long_sessions: false`` in ``patroni_users`` takes that back.
