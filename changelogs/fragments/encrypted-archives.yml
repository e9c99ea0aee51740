---
minor_changes:
  - events_export.yml, akka_export.yml and jobs of the kind ``events`` encrypt an archive with age for the public keys in ``recipients``; an import
    takes the private key as ``identity``.
  - backup - a copy off site with ``encrypt`` false gets a keyed digest. ``holdfast-backup fetch`` refuses a copy without the right one, unless it
    is given ``--trust``.
