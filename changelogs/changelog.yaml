---
ancestor: null
releases:
  0.1.0:
    changes:
      release_summary: 'The first version: PostgreSQL under Patroni and etcd, PgBouncer
        and HAProxy in front of it, and a Valkey cluster beside it, installed, checked
        and shown by one playbook each on plain Debian hosts.'
    fragments:
      - 0.1.0.yml
    modules:
      - description: Add Debian's backports from the mirror that the host already
          uses.
        name: apt_backports
        namespace: ''
      - description: Keep etcd's users and roles as declared, and its authentication
          on.
        name: etcd_auth
        namespace: ''
      - description: Tell what an etcd cluster is like, and check it.
        name: etcd_cluster_info
        namespace: ''
      - description: Write several files and folders in one task.
        name: files
        namespace: ''
      - description: Look at everything on a host that an installation depends on.
        name: host_probe
        namespace: ''
      - description: Bring running kernel settings to their wished values, where the
          machine allows it.
        name: kernel_settings
        namespace: ''
      - description: Read who leads a Patroni cluster, who follows, and how far behind.
        name: patroni_cluster_info
        namespace: ''
      - description: Declare Patroni's dynamic configuration.
        name: patroni_config
        namespace: ''
      - description: Refuse a PostgreSQL data directory that belongs to another cluster.
        name: patroni_data_directory
        namespace: ''
      - description: Judge the replication of a PostgreSQL cluster.
        name: postgresql_replication_check
        namespace: ''
      - description: Judge an inventory and its hosts before anything is changed.
        name: preflight
        namespace: ''
      - description: Issue a host's certificates on the controller and place them
          on the host.
        name: tls_files
        namespace: ''
      - description: Keep a systemd unit enabled and running with the files that are
          on disk.
        name: unit
        namespace: ''
      - description: Form a Valkey cluster and keep it in its declared shape.
        name: valkey_cluster
        namespace: ''
      - description: Read members, roles, slots and replication of a Valkey cluster.
        name: valkey_cluster_info
        namespace: ''
      - description: Configure the Valkey instances of a host, live where the servers
          allow it.
        name: valkey_config
        namespace: ''
      - description: Check slots, replicas and their placement in a Valkey cluster.
        name: valkey_replication_check
        namespace: ''
    objects:
      role:
        - description: What every role must agree on.
          name: cluster
          namespace: null
        - description: The consensus store under Patroni.
          name: etcd
          namespace: null
        - description: Routes PostgreSQL connections by role, and holds the virtual
            address.
          name: haproxy
          namespace: null
        - description: What every host of the tier needs.
          name: host
          namespace: null
        - description: PostgreSQL under Patroni.
          name: patroni
          namespace: null
        - description: Pools PostgreSQL connections in front of HAProxy.
          name: pgbouncer
          namespace: null
        - description: Refuse unsafe inventories and hosts before anything changes.
          name: preflight
          namespace: null
        - description: Certificates for every service of every host.
          name: tls
          namespace: null
        - description: A Valkey cluster.
          name: valkey
          namespace: null
    plugins:
      filter:
        - description: Address of each host, as its peers reach it.
          name: addresses
          namespace: null
        - description: Every Valkey instance of the given hosts.
          name: valkey_nodes
          namespace: null
      lookup:
        - description: A random secret, made once, kept in a private folder on the
            controller.
          name: secret
          namespace: null
    release_date: '2026-11-23'
  0.2.0:
    changes:
      breaking_changes:
        - backup - ``set_type``, ``set_engines`` and ``set_upload`` are called ``backup_type``,
          ``backup_engines`` and ``backup_upload``.
        - 'backup - copies off site are encrypted by default, with the secret ``offsite_NAME``.
          Copies that were made in the clear stay in the store, but are not listed
          or pruned any more; ``encrypt: false`` keeps a place as it was.'
        - backup - the metrics hold moments and limits in place of ages, which stood
          still when nobody wrote them. ``holdfast_backup_last_good_age_seconds``
          is ``holdfast_backup_last_good_timestamp_seconds``, ``holdfast_backup_last_proved_age_seconds``
          is ``holdfast_backup_last_proved_timestamp_seconds``, ``holdfast_backup_good_count``
          is ``holdfast_backup_good``, ``holdfast_backup_job_ok`` and ``holdfast_backup_job_age_seconds``
          are ``holdfast_backup_task_ok`` and ``holdfast_backup_task_end_timestamp_seconds``
          with the label ``task``.
        - cluster - ``cluster_client_certificates`` is ``patroni_client_certificates``,
          ``pgbouncer_client_certificates`` and ``valkey_client_certificates`` now;
          preflight answers the old name with the new ones.
        - 'patroni - sessions that hold a transaction open and idle for 10 minutes
          are ended, and a session''s temporary files may take 20 GB. Declare ``long_sessions:
          true`` for users whose daemons lead by an open transaction before the upgrade.'
        - patroni - the command of ``patroni_fencing_command`` runs in a sandbox;
          see docs/fencing.md.
        - patroni role - declared databases, ``postgres`` and ``template1`` are closed
          to ``PUBLIC``. Users who exist keep their rights. A new user needs to own
          the database, or to stand in its ``users`` or ``access``.
        - pgbouncer role - over the network the console is for the new user ``pgbouncer_console``,
          from members and balancers, and no longer for ``pgbouncer``.
        - preflight - refuses entries of ``patroni_users``, ``pgbouncer_admin_users``
          and ``pgbouncer_stats_users`` with the name of a user of the tier's own,
          such as ``replicator`` or ``dumper`` (rule ``postgresql_user_reserved``).
          Such an entry took that user's password and rights away.
        - preflight - refuses names in ``tls_clients`` that could pass for a member's.
        - restore_drill - ``drill_engines`` is called ``restore_drill_engines``.
        - restore_postgresql - ``restore_set`` is called ``restore_label``, as in
          the other restores.
        - tls - release 0.1 knows one authority, so there is no way back to it once
          ``rotate_certificates.yml`` has brought the second one.
        - tls - with ``tls_provider`` own, PostgreSQL hosts need ``replicator.pem``
          and ``rewinder.pem``, backup hosts ``dumper.pem``. Nothing changes until
          the files are there.
        - unit - ``pending`` is the list of files that would change, so that check
          mode announces a restart only where a file of ``restart_on`` is among them.
        - valkey - clients log in by password over verified TLS (``valkey_client_certificates``
          is false). Once there are two authorities, a client that shows a certificate
          all the same is refused.
        - valkey - the default of ``valkey_user_rules`` no longer lets applications
          delete or end functions and scripts (FUNCTION FLUSH, DELETE, RESTORE, KILL;
          SCRIPT FLUSH, KILL).
      bugfixes:
        - A changed ``patroni_data_dir`` was accepted on a running cluster, which
          Patroni would have filled with a second copy at its next start.
        - A changed service of a timer was not loaded by systemd until something else
          reloaded it (``valkey-respread.service``).
        - Debian 14 can be installed while it has no ``rclone``; a backup host failed
          there, and the others three minutes later.
        - Of two runs that begin at the same moment one works; both could be refused.
        - The preflight accepts the rule ``database_shadowed`` in ``preflight_skip_rules``,
          as all others; the page of its rules explains the rule.
        - Valkey - slots that move key by key in a cluster with several databases
          (C(cluster-databases), Valkey 9.0 and later) take the keys of all databases
          along. Before, those outside of database 0 were lost. Healing counts keys
          in all databases, too.
        - akka_azure_migrate.yml, akka_import.yml, events_import.yml, restore_logical.yml
          - lost their rights in PostgreSQL if its first host was down.
        - all playbooks - ``--tags`` of a tier that has no host is refused. It used
          to end well, having done nothing.
        - all playbooks - ``strategy = free`` in an ansible.cfg no longer takes members
          out of lock-step.
        - backup - ``-e set_engines=[valkey]`` was taken for letters and backed nothing
          up; lists may be text now.
        - backup - a drill of all engines no longer fails on a cluster that has no
          archive of events.
        - backup - a dump whose member's host falls silent gives that host up after
          half a minute, whatever the kernel's settings are.
        - backup - without a backup host and repository, and with an engine that no
          host backs up, it ended without an error.
        - check - WAL that is missing before the oldest backup is no ``backup_archive_gap``.
          A promoted replica can archive an expired segment again.
        - check - a replica of a cluster at rest that had received part of a record
          counted as behind by the time since the last commit.
        - check, status - when a backup job was due first is counted in the host's
          time zone, as its timer does. On a host that is not in UTC a job that had
          not run yet was called overdue too early, or too late.
        - check, status, rotate_certificates, reclaim_etcd - refuse an inventory without
          any host that they are about.
        - connecting.md - keepalives in the URL are for libpq only (asyncpg, lib/pq,
          pgx and postgres.js cannot connect with them); the example of valkey-py
          checks names.
        - demote_cluster.yml - refuses where both sites lead on timelines of the same
          number; it said that the site was demoted, and the site could not follow.
        - endpoints.yml - settings of valkey-py, iovalkey and Spring have timeouts
          and find the new primary. In their defaults these clients wait until a server
          that hangs is back. Those of valkey-py name all nodes; with the first one
          down, an application could not start.
        - endpoints.yml, restore_postgresql.yml - stopped if the first host of a group
          was down (``restore_flush_valkey``). Another host does the work now. Places
          where nobody listens are a warning of ``endpoints.yml`` if the same login
          works elsewhere.
        - etcd - a member that lost its data refuses to start until ``site.yml --tags
          etcd`` lets it join anew, also where that happens for the second time; it
          began a cluster of its own then.
        - etcd - a member that was restarted at the moment in which PostgreSQL's primary
          renewed its lock made the primary step down. Members are stopped at once
          instead of in good order, so that Patroni asks the next one.
        - etcd-leader-away - a certificate that is not trusted is told, in place of
          being taken for a Patroni that does not run.
        - event_store_import - a store of Marten 9 takes an archive of Marten 7 or
          8. The import failed at the column ``snapshot`` of streams.
        - event_store_import - carried tables are imported, or refused by name, also
          with ``append`` and in a store that has events. They were left out.
        - event_store_import - the daemon's progress comes along only with the projections'
          documents, and never replaces a store's own. If the documents lay in another
          schema, the daemon never projected the imported events, and a second run
          set the progress back. Rebuild the projections of a store that was imported
          in that way.
        - event_store_import - the run after a killed one adds the tags, tag versions,
          identities and natural keys of events that are there already, and lifts
          ``HighWaterMark``; the new result ``completed`` names them. Import an archive
          again if its import was ever killed.
        - export_inventory.yml - writes inventories whose hosts have ``ansible_port``.
        - files, backup, valkey_restore, pgbouncer_pool, backup_schedule - folders
          that are made on the way have their mode whatever the umask of root is.
          With ``umask 077`` services could not reach their own files.
        - haproxy - a client certificate that has run out shows at the next checks;
          resumed TLS sessions hid it until HAProxy's next restart took all members
          down at once.
        - haproxy - a connection is not sent to a server whose host is gone, where
          it waited for its timeout and, with HAProxy 3.0, for ever when the server
          was marked down meanwhile; PgBouncer's read-only pool then stood still for
          45 seconds.
        - haproxy - a held connection no longer waits up to three seconds for a trial
          connection that a dead primary refused; a failover costs clients about two
          seconds instead of more than three.
        - haproxy - a primary that lost its store stops and starts again to be read.
          If stopping took longer than a moment, writers were led to the read-only
          server for up to a second (SQLSTATE 25006). Patroni calls such a server
          the primary until it has stopped; now its answer counts only if PostgreSQL
          gave it.
        - haproxy - connections held for a replica go to the primary as soon as no
          replica is left, not after ``haproxy_hold`` seconds.
        - haproxy - keepalived is restarted on one balancer after the other.
        - haproxy - on Debian 12 no connection waited for a primary or was kept from
          a host that is gone, as HAProxy 2.6 lacks two functions that later releases
          have. Failovers reached applications as errors there.
        - haproxy - writers reach a new primary when its PostgreSQL takes writes,
          no longer as soon as it holds the leader key, so that they see no error
          25006 after an unplanned failover.
        - haproxy role - far fewer new connections hang on a busy balancer of Debian
          12.
        - haproxy, pgbouncer, valkey - an ``ansible_managed`` with a user or a date
          no longer writes files anew and restarts what reads them.
        - holdfast-metrics - ended if an answer was not built as expected. Now only
          that part is missing, and ``holdfast_collect_failed`` names it. While one
          Valkey server loads its data, the others of the host tell of themselves.
        - host - ``host_firewall`` lets in the port that Ansible uses (``ansible_port``),
          and to PostgreSQL the networks that ``patroni_application_networks``, ``patroni_replication_networks``
          and ``patroni_hba`` admit.
        - host - a standing cluster got closed internal ports without being asked
          if ``host_firewall`` had been true and was set to false.
        - host - firewall rules that somebody had changed or deleted in the kernel
          stayed so, as their unit was still active.
        - monitoring - a first ``site.yml --check`` with ``monitoring_export_dir``
          stopped at certificates that were not issued yet.
        - patroni - a certificate that is new together with Patroni's configuration
          is used, as when a host joins; Patroni overlooked it, ``check.yml`` said
          so and ``site.yml`` did nothing about it.
        - patroni - a database in PostgreSQL whose name the pools answer with another
          one (``orderdb_ro``) was never found on a running cluster.
        - patroni - a former primary that returned to a cluster at rest could stay
          in the state ``starting`` until an application wrote. ``patroni-follow``
          now writes one record of WAL for each replica that comes.
        - patroni - a reload now brings a changed authority to Patroni's REST API
          even if the member's certificate stays, and a new certificate even if other
          settings change in the same run.
        - patroni - an extension that has to be preloaded waits for the restart with
          a word, in place of failing in the middle of the role.
        - patroni - archiving no longer stops after several switchovers. Members that
          led in turn archived the segment in which an earlier timeline ended, each
          with other bytes after that end; the second one failed for ever and made
          the next switchover take too long.
        - patroni - fencing takes an answer at ``ansible_port`` for a sign of life,
          too.
        - patroni - settings with which PostgreSQL can't start are taken back in one
          run, which waited for the members first.
        - patroni - the guard reads Patroni's configuration again after it changed;
          with passwords of before a rotation it could not reach the store.
        - patroni - the guard wrote its probe into a data directory that a restore
          had just made, which then refused to be filled. It leaves empty folders
          alone.
        - patroni - the user ``rewinder`` has the rights that pg_rewind needs after
          every run; they were there only in a cluster that Patroni had made, so that
          after an adoption a diverged primary could not be rewound.
        - 'patroni - the users that run the daemons of ``patroni_event_stores`` get
          ``long_sessions``. The timeout of idle transactions deposed a daemon that
          leads by a transaction every 10 minutes. ``long_sessions: false`` in ``patroni_users``
          takes that back.'
        - patroni role - etcd's leadership leaves the primary's host, and is not handed
          to the same member on loopback.
        - patroni role - the configuration renders under ansible-core 2.18.
        - patroni, adopt - passwords of users are sent as SCRAM verifiers, so that
          none is in the journal whatever ``log_statement`` or pgaudit says.
        - patroni_cluster_info - a wait also covers the moment in which a restored
          cluster has a leader and no configuration yet.
        - patroni_cluster_info, unit - the excerpt of the journal in an error has
          PostgreSQL's last FATAL messages, however much Patroni wrote after them.
        - pgbackrest_stanza - does not fail while a backup runs.
        - pgbouncer - what needs a new process, such as ``pgbouncer_max_client_connections``
          above the limit of open files or another ``pgbouncer_drain``, no longer
          restarts PgBouncer on all balancers in one second, each closing its listener
          until its longest query had ended. A new process takes over, on one balancer
          after the other, and check mode says so.
        - pgbouncer, haproxy, pgbackrest - check mode no longer announces a restart
          where a reload follows.
        - pgbouncer_pool - after a command that the console refused, the next one
          got the answer of the one before.
        - pgbouncer_pool, the program that holds pools - PgBouncer 1.18 of Debian
          12 has no ``SHOW STATE``; pools are held and go on there too.
        - postgresql_replication_check - a replica that has all WAL of a primary at
          rest is no longer said to lag by seconds.
        - postgresql_replication_check - settings of a recovery that wait for a restart
          of a promoted primary are no finding.
        - preflight - a wrong value beside a secret, such as an unknown type of a
          repository, is named; before, all of the variable was hidden as "a secret
          of the wrong type".
        - preflight - judges the ports of Valkey's exporters, and the range of ``cluster_port_postgresql_copy``.
        - preflight - what was seen on a host in this run counts more than a fact
          cache.
        - progress - a rate or a total next to nothing ended the line that tells how
          far work is with an error.
        - recover_secrets.yml - completes a folder that still has the passwords of
          applications.
        - recover_secrets.yml - failed if the folder was lost as a whole, and on a
          cluster without monitoring.
        - remove_node - ``--tags`` of a tier that the host is not in is refused; it
          did nothing.
        - remove_node - backup jobs no longer name the host that was removed.
        - remove_node - with ``--tags valkey`` or ``--tags patroni`` the code that
          other programs of the host used was deleted, and backup jobs and new replicas
          from backups failed.
        - remove_node, replace_node - what they refuse was left out with ``--limit``.
        - remove_node.yml - judge the inventory that the host leaves by preflight's
          own rules, before any host is asked. One of five etcd members used to leave
          four, which site.yml then refused.
        - renew_pools.yml - ends well after it has renewed the pools, and heeds ``cluster_port_pgbouncer``.
        - renumber - a Patroni that kept running while its host moved no longer stops
          the playbook.
        - renumber.yml - refuses beside an alarm of etcd, as the other playbooks that
          restart Patroni do.
        - replace_node.yml - refuse ``--tags`` of tiers that the host is not in.
        - replace_node.yml - run the whole preflight before Valkey forgets anything.
        - restore_drill.yml, backup jobs of the kind ``drill`` - a drill that restored
          nothing fails.
        - restore_logical, events_import, akka_import, akka_azure_migrate - the temporary
          superuser ``restorer`` is removed also if the restore or the import is refused
          or fails.
        - restore_postgresql - an LSN that the running primary has written but not
          yet archived is no longer refused.
        - restore_postgresql.yml - runs without ``restore_flush_valkey``.
        - restore_postgresql.yml - with ``--check`` the plan sees what a real run
          would meet. Beside a running PostgreSQL it used to fail.
        - roles - facts are gathered once a run whatever a fact cache holds; one that
          others had filled ended a run where it knew less, and an old one named the
          release before the last upgrade.
        - rotate_passwords, destroy, remove_node, replace_node - tasks on the controller
          became root there where the inventory says ``ansible_become true``, since
          a variable beats the keyword ``become``.
        - rotate_passwords.yml - say when no new passwords are made since a rotation
          is under way, and when there is none to finish.
        - secret - a folder of secrets that certificates had made first had no ``.gitignore``.
        - secret lookup - check mode refuses a missing secret wherever the real run
          would.
        - secret, tls_files - a run without the cluster's folder of secrets made new
          passwords and a new authority for a cluster that stood. Only ``site.yml``
          makes them, after a look at the hosts; check mode makes none.
        - site.yml - refuses a database in PostgreSQL that has the session name of
          another one (``orderdb_session``), as it does for ``orderdb_ro``.
        - status.yml, check.yml, holdfast-metrics - waited for up to two minutes behind
          a pool that has no server, and said nothing meanwhile.
        - the tarball no longer carries the checkout's ``ansible.cfg``.
        - unit - forgot that a new process had taken over (``restart_by``), so after
          a change of PgBouncer's limits every run of ``site.yml`` let another one
          take over.
        - update - ``-e update_pakages=false`` upgraded packages; ``restore_prbes``
          left the proof out.
        - update.yml - a restart of PostgreSQL that fails is told with the cause from
          the member's journal.
        - valkey - a primary that was killed and started again by systemd could take
          back writes that ``WAIT`` had confirmed. Its start now waits until its replica
          leads (docs/spread.md). ``site.yml`` installs that wait without a restart.
        - valkey - on Debian 12 a run that changed users or passwords crashed instances
          of Valkey 8.0.1 on all hosts, and failed. Servers before 8.1 now get their
          users one by one.
        - valkey - systemd no longer ends a server that needs more than 90 s to load
          its data.
        - valkey - the playbook became root on no host by itself, and stopped with
          "Permission denied" where the login user is not root.
        - valkey - the timer that spreads primaries rests while servers get a newer
          program, so that no old primary has to follow a newer one.
        - 'valkey, patroni, pgbackrest, backup - an empty ``password``, ``passphrase``
          or ``crypt_password`` means that none is given, in every role and playbook.
          Rotation and recovery left out users of Valkey with ``password: ""``.'
        - valkey, pgbackrest - a password or passphrase that the inventory gives does
          not make an unused file in C(cluster_secrets_dir) any more.
        - valkey_cluster - a node that leaves sends clients on for a moment before
          it is reset. Clients with an older map got ``CLUSTERDOWN Hash slot not served``,
          and valkey-py waited a quarter of a second.
        - valkey_cluster - keys are moved to the port that a server has now, also
          when the others have not heard of it.
        - valkey_cluster, preflight - as many primaries as survive the loss of any
          host. Nine instances on three hosts were four primaries, which the preflight
          refused with a remedy that was met already, and for which check.yml named
          a repair that could not be.
        - valkey_cluster, valkey_slots - C(migration=auto) moves slots of servers
          with several databases key by key and C(atomic) is refused there, since
          Valkey 9.1.2 applies to another database what clients write to database
          0 during an atomic migration.
        - valkey_cluster, valkey_slots - a move awaits replicas that are late with
          the state of a slot (``NOREPLICAS``). It used to end there.
        - valkey_cluster, valkey_slots - a run in which nothing is to do waits until
          each server serves. Before, it ended while one that had just started, or
          had been cut off, still answered C(CLUSTERDOWN).
        - valkey_cluster, valkey_slots - a server that lacks a database in which the
          source has keys is refused before a slot moves.
        - valkey_cluster, valkey_slots - healing waits until the members that give
          and take a slot know its owner. It used to end with ``CLUSTERDOWN Hash slot
          not served`` where the owner had got the slot a moment before.
        - valkey_cluster, valkey_slots - no server gives and takes slots at the same
          time; two that did, key by key, waited for each other, and Valkey 9.1.2
          ended with a failed assertion.
        - valkey_cluster, valkey_slots - where keys of one slot lie in several places
          the message says how to bring them together. Before, it said to delete keys,
          which servers refuse with C(CLUSTERDOWN) while the slot has no owner.
        - valkey_config - fewer C(cluster-databases) than hold keys are refused before
          anything changes. Before, the server did not start again after its restart.
        - valkey_restore - a cluster that lacks a database of the backup is refused
          before the first key.
        - version_added of sixteen modules, a filter and two roles names the release
          that brings them.
      deprecated_features:
        - valkey_cluster_info - the results ``keys`` are named ``key_count``, which
          templates can read with a dot.
      known_issues:
        - pgbouncer - asyncpg, postgres.js and pgjdbc need a setting on a transaction
          pool if they stay connected while a migration changes columns; the first
          two can give values under the old names otherwise. See ``docs/renew_pools.md``.
      major_changes:
        - Dashboards for Grafana, and as pages that Prometheus serves itself, by the
          lookup ``dashboards``.
        - Long work says every few seconds how far it is, at which rate, and how long
          it will still take; ``status.yml`` shows it from a second terminal.
        - adopt.yml - new playbook that takes a standalone PostgreSQL of Debian's
          layout into a new cluster, which follows it first.
        - akka_azure_migrate - new module and playbook that bring journals and snapshots
          of Akka.Persistence.Azure from Azure Table and Blob into tables of Akka.Persistence.Sql,
          while actors work and once more when they have stopped.
        - akka_export, akka_import - new modules that do so with journals and snapshots
          of Akka.NET.
        - alert_rules - new filter, the alerts for a timing profile.
        - all playbooks - have a contract, ``playbooks/specs/NAME.yml``. A misspelt
          variable is refused with the nearest name, a value that is not allowed,
          a tag that no play has, and a run without a host that the playbook works
          on, all before anything changes. ``-e help=true`` prints what a playbook
          takes.
        - applications - declared once by name, databases, Valkey and language, each
          gets its users, databases, pools and certificate. Entries of the inventory's
          own win. An application that is taken out again loses login, passwords and
          certificate after a confirmation, never data.
        - backup - new playbook that backs every engine up as one set.
        - backup - new role for backup jobs as systemd timers that run without a controller,
          with dumps of databases and roles, retention, copies in S3 and Azure Blob,
          a catalogue of all engines and repositories, and metrics for Prometheus.
        - backup_info - new module that reads the catalogue from the stores themselves.
        - backup_schedule - new kind of jobs ``events``; archives are in the catalogue,
          kept by ``backup_retention.events``, carried off site and proved by drills.
        - backup_schedule - new module that keeps declared jobs as timers.
        - check.yml - finds errors that drivers get from shared connections, with
          the driver's name and its remedy, and what clients have left there - advisory
          locks, settings, cursors, transactions that would stop a switchover.
        - cluster_facts - new module that reads what a running cluster has on a host,
          without its secrets.
        - contract - new module that does this.
        - endpoints.yml - writes how each application connects, as the drivers of
          its language take it, after it has logged in as the application does.
        - etcd - a member that is new to a running cluster, or lost its data, joins
          as a learner and is promoted.
        - etcd_space - new module for that, which proves it by a write and may be
          killed anywhere.
        - event_store_export, event_store_import - new modules that bring Marten event
          stores, or ranges of them, into archives and back, with ids, versions and
          sequence numbers kept or new numbers drawn.
        - events_export, events_import, akka_export, akka_import - new playbooks,
          whose archives lie beside the other backups.
        - export_inventory - new module that writes an inventory out of that.
        - export_inventory - new playbook that reads a running cluster made by others
          (Patroni, PostgreSQL, PgBouncer, HAProxy, Valkey) and writes the inventory
          that would keep it, with comments on what has to be decided and which secrets
          have to be brought.
        - holdfast-check - new command on every host for Nagios, Icinga and Zabbix.
        - holdfast-metrics - new program on every host that judges the host by the
          rules of ``check.yml`` and writes metrics.
        - kubernetes - new playbook that writes the tier as manifests for Kubernetes,
          CloudNativePG 1.30 and a StatefulSet of Valkey, out of the same inventory.
        - kubernetes_manifests - new module that does this, validated against the
          schemas and not run on a cluster yet.
        - monitoring - alerts tell of services that died and were started again, and
          of wrong clocks.
        - monitoring - new role. Hosts of the group ``monitoring`` get Prometheus
          and Alertmanager, every host gets exporters, all over mutual TLS. Alerts
          lead to runbooks and are quiet in planned work. A Prometheus elsewhere gets
          its configuration and a certificate written into a folder.
        - patroni - ``patroni_fencing_command`` powers the silent host of a primary
          off; with its success confirmed the dead member's lease is ended, so that
          a replica leads at once.
        - patroni - ``settings`` of databases and users, ``database_settings`` of
          users; the pools take them up at once. New module postgresql_session_defaults.
        - patroni - a guard on every host gives up the lead when the postmaster takes
          no new connection, or the file system of data or WAL is full, read-only
          or completes no write in time (``patroni_guard``).
        - pgbackrest - new role for physical backups and WAL of PostgreSQL, with repositories
          on a backup host (mutual TLS, no SSH), a disk, S3 and Azure Blob, several
          at once, encrypted; it follows the primary by itself.
        - pgbackrest_restore - new module with the steps of a restore that happen
          on one host.
        - pgbackrest_stanza - new module that creates or upgrades the stanza and refuses
          a repository of another cluster.
        - 'pgbouncer - clients that share a connection are kept apart (``pgbouncer_isolation:
          checked``, the default). Drivers that prepare an unnamed statement in one
          round and execute it in the next, Go''s lib/pq and Python''s pg8000 in their
          defaults, got rows of another client''s statement and wrote into another
          client''s table without an error; now they get an error at the first statement.
          ``fast`` is the behaviour of before, ``clean`` also keeps settings and locks
          apart.'
        - pgbouncer - each database has a session pool ``NAME_session`` beside the
          shared one (``pgbouncer_session_databases``), for ``LISTEN``, ``SET``, advisory
          locks, and drivers that a transaction pool disconnects. ``pgbouncer_max_database_connections``
          is 40 by default, so that both have room.
        - postgresql_standalone - new module with the steps of an adoption that happen
          on the old server's host.
        - postgresql_upgrade - new module with the steps of an upgrade that happen
          on one host.
        - postgresql_upgrade_copy - new module with the steps by which a copy is made,
          follows and takes over.
        - postgresql_upgrade_rehearsal - new module that tries an upgrade on the newest
          backup, and says how long clients will wait.
        - promote_cluster.yml, demote_cluster.yml - new playbooks that say which of
          two sites leads (``patroni_standby_cluster``).
        - reclaim_etcd - new playbook that gives an etcd at its quota its room back
          in the only order that lasts, compact, defragment every member, disarm last,
          without touching Patroni.
        - remove_node.yml, replace_node.yml - for every tier; what would break etcd's
          quorum or PostgreSQL's synchronous rule is refused before anything changes.
        - renew_pools.yml - renews the pools' connections after a migration, without
          an error for any client. ``SELECT holdfast.renew_pools()`` does the same
          as the last statement of a migration, by the program pgbouncer-renew on
          each balancer, which now also needs python3-psycopg2.
        - report.yml - the cluster on one page, a single HTML file without scripts,
          with every finding, its remedy and its runbook.
        - restore_drill.yml - restores the newest backups of PostgreSQL and Valkey
          on the backup host, looks at them and writes the verdict; by a timer, too.
        - restore_logical - new playbook that restores one database, single tables
          or the roles, from a dump or from a physical backup.
        - restore_postgresql - new playbook that takes the whole cluster to a time,
          LSN, transaction, restore point or backup, keeps the old data aside, goes
          on after an interruption or goes back.
        - rotate_certificates.yml - all certificates are issued anew and used without
          a dropped connection; with ``rotate_certificates_ca`` the authority is replaced
          in three proven steps, old and new trusted in between.
        - rotate_passwords.yml - takes PostgreSQL, PgBouncer and etcd too; pools learn
          changed passwords of applications at once, Patroni never is without etcd.
        - switchover.yml - another member leads while clients behind PgBouncer wait,
          without an error. Pools are held by a program on each balancer that resumes
          them whatever becomes of the controller.
        - tls - two authorities, the members' and the clients'. An application's certificate
          no longer opens etcd, Patroni's REST API, pgBackRest or Valkey's cluster
          bus. A standing cluster keeps its one authority until ``rotate_certificates.yml``
          with ``rotate_certificates_ca`` brings the second one; ``check.yml`` warns
          until then (``authorities_apart``).
        - update.yml - packages and waiting restarts of every tier, a node at a time,
          replicas first, without a client error. PostgreSQL's primary hands over
          with paused pools; PgBouncer's old process serves its clients until they
          leave.
        - upgrade_postgresql - new playbook that brings a running cluster to the next
          major version of PostgreSQL. In place replicas are built of their own files,
          clients behind the pools wait for seconds, and until they write there is
          a way back.
        - upgrade_postgresql - where ``pg_upgrade`` can't go, and with ``upgrade_way=logical``
          anywhere, the data is copied by logical replication while clients work.
          How long clients wait for the copy does not depend on its size, and the
          old data stays as it is.
        - upgrade_release.yml - brings all hosts to the next Debian release, one after
          the other, while the others serve.
        - valkey_backup - new module that makes a backup of a whole Valkey cluster
          at one moment, over the replication protocol, as RDB files or append-only
          folders.
        - valkey_meet - new module that joins the servers of a Valkey cluster again
          after all of them came back with other addresses.
        - valkey_restore, restore_valkey.yml - restore such a backup into any number
          of shards; goes on after an interruption, goes back.
      minor_changes:
        - 'A cluster keeps its major version of PostgreSQL when its hosts are brought
          to the next Debian release: hosts note it, and preflight judges them by
          it.'
        - A feature that is turned off (``patroni_guard``, ``patroni_follow``, ``patroni_fencing_command``,
          ``patroni_etcd_leader_away``, ``valkey_respread``) takes its program, units
          and settings off the hosts.
        - Every program on a host tells its version, ``python3 -I /usr/local/lib/holdfast/programs/NAME
          --version``.
        - Fault campaign - ``make faults-long`` draws a schedule of overlapping faults
          from each seed, keeps a line of results for it, and goes on where it was.
        - Fault campaign - ``make faults`` breaks the lab in more than 50 ways while
          clients write and checks every acknowledged write, among them interrupted
          switchovers, backups, moving slots and rolling restarts, full disks, stepped
          clocks and a member of etcd without its data.
        - Fault campaign - serializable transactions are checked for an order that
          explains them; Valkey's shards are watched apart.
        - Lab - ``HOLDFAST_LAB_CONNECTION=ssh`` makes hosts as people have them, and
          ``make foreign`` walks through the journeys on them, as an unprivileged
          user with the installed collection.
        - Names of tasks say what the task does, without "it", and messages and documents
          say things plainly; whoever starts at a task by name (``--start-at-task``)
          looks the new name up.
        - Units of etcd, PgBouncer, pgBackRest, HAProxy, keepalived, the backup jobs
          and all own programs run in sandboxes of systemd; docs/security.md has a
          table that the lab's tests hold.
        - akka_import - new option ``offsets`` translates offsets of readers by tag.
        - 'ansible-core 2.18 to 2.21 are allowed by ``requires_ansible``, which has
          an upper bound now; ``make matrix`` runs each. Under 2.18 playbooks need
          ``jinja2_native = true`` and refuse to run without it: that release otherwise
          makes text of numbers that templates compute.'
        - apt_backports - options C(suite), C(packages) and C(preferences), for a
          suite other than the backports.
        - backup - a copy off site with ``encrypt`` false gets a keyed digest. ``holdfast-backup
          fetch`` refuses a copy without the right one, unless it is given ``--trust``.
        - check - ``backup_archive_gap``, WAL that is missing inside a repository,
          where ``pgbackrest_archive_push_queue_max`` lets pgBackRest drop it; its
          own ``info``, ``verify`` and ``check`` say ok over it.
        - check - ``backup_job_never_ran``, a backup job whose first time is over
          and that has never run.
        - check - ``driver_errors`` names clients that remember columns from before
          a migration.
        - check - ``projection_moves`` names projections of Marten that stand still
          while events wait.
        - check - fails where no good or no proved backup is young enough, and where
          a repository does not answer.
        - check - names programs on hosts that are missing, edited or of another build
          than the collection (``program_current``).
        - check - rule ``restarts_held`` says where packages may still restart them.
        - check - says that no failover is possible while etcd has the alarm NOSPACE,
          and to leave Patroni alone.
        - check - says where hosts trust no common authority, or one that the controller
          does not have.
        - check - says where the user of pg_rewind lacks rights.
        - check.yml - names a replica of Valkey that is older than its primary (``replica_older``),
          as what only the newer release knows is missing there.
        - check.yml, status.yml - ask PostgreSQL through every balancer who answers,
          see whether servers use the certificates on disk, and watch Patroni's timings
          and ``etcd-leader-away.path``; status shows the last changes of the leader
          and the primary's settings.
        - cluster - ``cluster_groups`` tells the groups without a host that is being
          removed.
        - cluster - the balancers' ports are variables (``cluster_port_pgbouncer``,
          ``cluster_port_haproxy_read_write``, ``cluster_port_haproxy_read_only``,
          ``cluster_port_haproxy_synchronous``, ``cluster_port_haproxy_statistics``),
          the same for units, firewall, checks and playbooks, and checked for clashes.
        - cluster - the members' ports are variables of a new cluster (``cluster_port_etcd_client``,
          ``cluster_port_etcd_peer``, ``cluster_port_patroni``, ``cluster_port_postgresql``,
          ``cluster_port_pgbackrest``). Preflight refuses another one for a cluster
          that runs (``port_moved``).
        - cluster - the ports of exporters, Prometheus, Alertmanager and of an upgrade's
          copy are variables too.
        - cluster role - ``cluster_audit`` records who connected from where.
        - connecting.md - what clients of Valkey need so that they do not wait for
          a server that is away, measured for four libraries.
        - destroy - keeps repositories unless ``destroy_repositories`` is set.
        - docs/development.md - the map of the code, and how a module, a role, a playbook
          and a test are made.
        - docs/index.md - the documents in groups, start, operate, recover, understand,
          develop.
        - docs/style.md - the language of names, messages and documents; a test refuses
          task names with "it" and unclear turns.
        - docs/upgrade.md says what a newer version of the collection does to hosts,
          the way back, and which names last how long.
        - 'etcd - new ``etcd_peer_name``: with ``tls_provider: own`` members demand
          that name of each other.'
        - etcd - refuses the certificates of ``tls_revoked``, from clients and peers.
        - etcd_auth - ``previous_root_passwords`` and ``absent_users``.
        - etcd_member - a new module that lets a member join, vote in or leave an
          etcd cluster.
        - etcd_member - the state ``moved`` tells the cluster another address of a
          member.
        - events_export.yml, akka_export.yml and jobs of the kind ``events`` encrypt
          an archive with age for the public keys in ``recipients``; an import takes
          the private key as ``identity``.
        - examples/ has ten inventories with a story each, which preflight judges
          in every run of the tests.
        - execution environments - ``meta/execution-environment.yml`` tells ansible-builder
          what the controller needs.
        - faults - every error that a client saw is counted by SQLSTATE, and a writer
          that met a read-only server is a broken promise.
        - haproxy - keepalived drops adverts that have passed a router, if all balancers
          are in the IPv4 network of the virtual address. If that network routes between
          its own hosts, set the new ``haproxy_vip_check_ttl`` to false before the
          upgrade.
        - haproxy - keepalived takes adverts only from the declared balancers.
        - haproxy - new ``haproxy_source_max_connections``; a busy port no longer
          fails the check that holds the virtual address.
        - hba_networks - new filter that tells which networks lines of ``pg_hba.conf``
          admit.
        - host - ``host_firewall`` refuses a ``host_firewall_management`` that leaves
          out the address of the run's own SSH connection.
        - host - backup hosts get the package zstd.
        - 'host - new ``host_internal_ports`` closes the ports between the services
          to strangers: by default on new clusters, on standing ones with ``closed``.
          New rules of the firewall are taken back unless a second connection works.'
        - host - packages and needrestart no longer restart the cluster's services
          by themselves, as unattended upgrades did on all hosts at once (``host_hold_restarts``).
          ``update.yml`` restarts what runs an old program.
        - host - packages of optional features come only where the feature is declared
          - ``rclone`` with ``backup_offsite``, keepalived with ``cluster_vip``, the
          servers of an engine on backup hosts where the inventory has that engine.
        - host - rclone on backup hosts.
        - host - the variable C(host_valkey_suite) takes Valkey's packages alone from
          a later Debian release, for a roll from 8.1 to 9.1 in place.
        - host_status - ``work``, the long work that is under way on a host.
        - in_networks - new filter that tells whether an address lies in one of several
          networks.
        - package_status - a new module that tells which packages would be upgraded
          and which services run an old program.
        - patroni - ``patroni_event_stores`` and ``patroni_akka`` make schemas for
          Marten and Akka.NET, with users who may do what they are for and no more.
          ``patroni_databases[].access`` gives such rights in any schema, for tables
          to come as well.
        - patroni - ``patroni_wal_dir`` puts WAL on a disk of its own; new clusters,
          copies, pgBackRest, standby clusters and restores keep it there.
        - patroni - ``wal_retrieve_retry_interval`` is 250 ms, so that the first commit
          on a new primary does not wait up to 5 s for a replica.
        - patroni - a Patroni that was killed is back after half a second instead
          of two.
        - patroni - a data directory in a folder that does not exist is made, for
          the user postgres.
        - patroni - a host with a member of etcd asks that member first, which knows
          where the others are.
        - patroni - archives WAL and makes replicas from backups where repositories
          are declared; the replica is copied from the primary where the newest backup
          is not of the primary's own timeline.
        - patroni - has a user ``dumper`` that reads everything for backups, where
          there is a backup host.
        - patroni - new ``patroni_temp_file_limit``, ``patroni_idle_in_transaction_timeout``,
          ``patroni_authentication_timeout``, ``patroni_reserved_connections``; ``connection_limit``
          of users and databases, ``long_sessions`` of users.
        - patroni - refuses, before anything is sent, a library in ``shared_preload_libraries``
          that a host has not, and ``huge_pages`` that a host does not keep. PostgreSQL
          would not have started again.
        - patroni - replicas ask the new primary before the repository (``restore-wal``),
          and other members are woken when somebody begins to lead, so that commits
          on a new primary wait less.
        - patroni - replicas stream from a new leader as soon as that has the lock
          (``patroni_follow``), after a switchover and after a failover; commits no
          longer wait for the two seconds that Patroni gives them.
        - patroni - settings are checked against the running server's ``pg_settings``
          before anything changes; parallel workers are computed from the host's cores;
          ``member_of`` for users.
        - patroni - the guard wakes Patroni when PostgreSQL is gone, so that a killed
          postmaster is noticed at once.
        - patroni - the guard wakes Patroni when the clock was set, which Patroni
          counts its turns and its lease by.
        - patroni_cluster_info - ``monitor_password``, with which a wait lasts for
          as long as the awaited members copy data.
        - patroni_member - a new module that restarts, reloads, rebuilds or tags a
          Patroni member, and pauses Patroni.
        - patroni_restart_order - a new filter that orders the steps of a rolling
          update.
        - patroni_switchover - members are woken at the same time; one that is down
          no longer delays the others.
        - pgbackrest role - an object store with ``host`` is reached through that
          backup host, so PostgreSQL hosts hold none of its keys.
        - pgbouncer - ``IntervalStyle`` and ``default_transaction_read_only`` belong
          to each client (``pgbouncer_track_extra_parameters``).
        - pgbouncer - new ``pgbouncer_max_user_client_connections``.
        - pgbouncer - the service runs through a program of its own, so that a new
          process can take over (``so_reuseport``); ``pgbouncer_drain`` bounds how
          long the old one stays. This version restarts PgBouncer once.
        - pgbouncer - the user ``pgbouncer`` may administer over the network with
          its password, which switchover.yml uses.
        - pgbouncer role - new balancers run PgBouncer as a system user of its own;
          ``cluster_pgbouncer_user`` brings standing ones there.
        - pgbouncer_pool - refuses to pause while an older process still serves clients.
        - postgresql_passwords - takes a SCRAM verifier in place of a password that
          only its owner knows.
        - postgresql_replication_check - ``rewinds``, to judge the rights of the user
          of pg_rewind.
        - postgresql_settings - ``library_dir``, to judge libraries and huge pages
          of the host.
        - preflight - each host is asked whether the packages that it needs can be
          had, on freshly fetched lists in a temporary folder, in check mode as well;
          what no package source has is named with host, release and remedy before
          anything changes (``package_unavailable``). The module ``package_probe``
          does it.
        - preflight - hosts in the group ``application`` are known and left alone.
        - preflight - new rules ``backup_unlocked`` (a warning) and ``backup_plain_http``.
        - preflight - refuses a ``patroni_data_dir`` other than the one that the running
          cluster's data is in, a data directory that is a mount point, a ``patroni_wal_dir``
          in the data directory or above it, and locales in ``patroni_initdb`` that
          a host lacks.
        - preflight - refuses a controller whose folder of secrets is not the cluster's
          (rules ``authority`` and ``missing_secret``), before anything changes and
          in check mode.
        - preflight - refuses another ``cluster_address`` for a host that the cluster
          knows (``address_moved``); ``check.yml`` names members that others look
          for elsewhere (``member_address``).
        - preflight - refuses application users with the name of a user of the collection's
          own.
        - preflight - refuses entries of ``patroni_users`` that PostgreSQL would refuse
          to create after the rest of the tier had been changed (rule ``postgresql_user_impossible``).
        - preflight - refuses names of databases that PgBouncer cannot serve, lines
          of ``patroni_hba`` that lock out the cluster, and pools larger than ``max_connections``.
        - preflight - refuses text for a number, a truth value, a list or a mapping;
          ansible-core takes it for valid and hands the text to the role.
        - preflight - the sessions of a database are added to its pools, and a database
          named like the session name of another one is refused.
        - preflight, patroni - refuse a database whose name the pools answer with
          another one, such as ``orderdb_ro`` beside ``orderdb``.
        - program - new action that installs the collection's programs on hosts, each
          in a folder of its own with the code that it imports, and runs their units.
          It replaces the import lists of five roles.
        - program_folders - new module that replaces such folders as a whole.
        - progress - runs any module and tells how far the work on its host is.
        - recover_secrets.yml - makes a lost folder of secrets again from the hosts
          of a standing cluster, and begins the rotation to a new authority.
        - renumber.yml - carries a standing cluster to new addresses of its hosts,
          of one or of all at once.
        - restore_postgresql - ``restore_flush_valkey`` empties Valkey before the
          restored database is open; without it the playbook says that the cache is
          newer.
        - restore_postgresql - says which WAL is missing behind the chosen backup,
          where recovery would end without a word.
        - restore_postgresql.yml - a data directory behind a symbolic link is restored
          to the place where it is. What can't be moved aside (a mount point, tablespaces,
          WAL behind a link that nobody declared) is refused on every host before
          the cluster is stopped.
        - run_lock - new module; playbooks that change a cluster run one at a time,
          and the second is told who works.
        - settled - new module that tells whether a host is as the last complete run
          left it.
        - site - once a run has found everything in order, the next ones ask each
          host once whether anything differs from that, and go through the tiers only
          then. ``site_all_tiers=true`` goes through them in any case, and so does
          a run after ``site_all_tiers_after`` days.
        - site.yml - a host that fails in the first tier stops the run for all.
        - status - new module with all questions of a status screen.
        - status - shows the last good and the last proved backup of each engine and
          the next runs.
        - status.yml, check.yml, report.yml - ask each host once, in one process,
          all that they want to know. They take a third of the time, and one server
          that answers late holds nothing else up.
        - switchover - a candidate that lags or is coming back is awaited for ``switchover_patience``
          before it is refused.
        - switchover - advisory locks by which daemons lead are kept from everybody
          for ``switchover_lock_delay``, so that two nodes of Marten no longer project
          at once.
        - switchover.yml, update.yml - clients of session pools no longer keep a pause
          from being reached; their sessions are ended when the last transaction of
          the others has ended.
        - tls - ``HOLDFAST_CA_PASSPHRASE`` in the controller's environment keeps the
          keys of the authorities encrypted.
        - tls - ``tls_client_days`` gives certificates of applications a shorter life
          than those of hosts.
        - tls - ``tls_monitoring`` gives a host a members' certificate for what reads
          metrics.
        - tls - a client certificate for backups on the hosts of the group ``backup``.
        - tls - certificates of clients also as PKCS#8 DER and PKCS#12 (``tls_clients[].forms``),
          renewed together with the PEM pair.
        - tls role - ``tls_keys_folder`` issues the certificates of a second site,
          which no longer needs the authorities' keys.
        - tls role - ``tls_revoked`` makes PostgreSQL and HAProxy's statistics refuse
          lost certificates.
        - tls_check - ``clients`` of an endpoint, ``clients_trusted`` and ``clients_distrusted``.
        - unit - ``restart_by``, a command that lets a new process take the place
          of one that runs.
        - unit - check mode says where a new process takes over without a stop (``restart_by``).
        - unit - new option ``starts`` for units that the unit starts, whose files
          systemd has to have loaded too.
        - update, switchover, restore_postgresql, demote_cluster, promote_cluster,
          adopt, remove_node, rotate_passwords - refuse beside an alarm of etcd, before
          anything changes, as a Patroni that is restarted then stays without a leader.
        - update.yml, remove_node.yml, replace_node.yml, rotate_passwords.yml - new
          playbooks, for Valkey.
        - url and uri_host - new filters for the URLs of hosts, IPv6 in brackets.
        - valkey - ``valkey_respread_after`` is 20 seconds instead of 60, so that
          a second loss less often meets a host with most primaries.
        - valkey - a lost or damaged C(nodes.conf) is made again from what the other
          members know, before the instance starts (module holdfast.persistence.valkey_identity).
        - valkey - a timer on the hosts moves primaries by planned failover when one
          host holds a majority of them, without a controller (``valkey_respread``).
        - valkey - a user ``backup`` where there is a backup host; the preflight refuses
          an application's user of that name.
        - valkey - new ``valkey_client_memory``.
        - valkey - settings and programs that need a restart are rolled, replicas
          first; check mode lists them.
        - valkey modules - ``server_name`` is the name that certificates are checked
          for where the address is not in them.
        - valkey_backup - the manifest says in which databases each shard has keys,
          and its samples come from all of them.
        - valkey_cluster - contradictions in the declaration and ``migration=atomic``
          with servers before 9.0 are refused before anything is touched.
        - valkey_cluster - servers that had been up for a while serve as soon as they
          agree, not 5 seconds later.
        - valkey_cluster - slots move by several movers at once in rounds bounded
          by time, bytes and keys, and atomically between servers of version 9.0 and
          later (``migration``); ``keys_per_second`` and ``max_p99`` limit the load.
        - valkey_cluster, valkey_slots - atomic moves are cut by keys (about 50,000)
          and no longer by 256 slots. The slots of one of six primaries go in 5 jobs
          instead of 15, which takes a third of the time.
        - valkey_cluster, valkey_slots - data does not go to servers of an older major
          version, which can't read it; a primary that is older than its replica keeps
          leading until it is upgraded.
        - valkey_cluster, valkey_slots - libraries of functions are loaded on a primary
          before it gets its first slots.
        - valkey_cluster, valkey_slots - moving key by key keeps a slot open for one
          round of keys only, and goes slot by slot to a node that has none yet, so
          that clients know it before they are asked to follow.
        - valkey_cluster, valkey_slots - slots do not move where ``maxmemory`` has
          no room for them (``check_room``).
        - valkey_config - C({since 9.0:words}) in C(config) and C(acl) is for servers
          of that version and later, by what runs; option C(version).
        - valkey_config - the result C(restart) has C(program) where the server's
          program was replaced on disk.
        - valkey_failover - a new module that lets a replica take over, planned, forced
          or by takeover.
        - valkey_flush - new module that deletes all keys of a cluster.
        - valkey_forget - a new module that makes a cluster forget the instances of
          a lost machine.
        - valkey_replication_check - finds primaries whose libraries of functions
          differ (C(functions_missing), C(functions_differ)) and servers that have
          not as many databases as the others (C(databases_differ)).
        - valkey_restore - a restore that failed ends servers of this host whose data
          no run goes on with, and says which it keeps for the next run.
        - valkey_slots - a new module that assigns slots by layout, weight and pin,
          and drains primaries.
      release_summary: 'The second version: restores to a time, a name or a transaction,
        backups with drills, rolling updates, sites, event stores, manifests for Kubernetes,
        and a contract for the variables of every playbook. Read breaking_changes
        and docs/upgrade.md before the upgrade.'
      security_fixes:
        - Root no longer follows names in folders that the users of services own (PgBouncer's
          take-over request, temporary servers of drills and restores, the folder
          of WAL, lock files below a world-writable folder), as such a user could
          lay a link there and let root overwrite, rename or give away any file of
          the host. Jobs of backups now lock each other out below ``/run/holdfast/locks``.
        - backup - jobs and the temporary Valkey server of drills and restores run
          as the user ``holdfast-backup`` instead of root. Backups that exist are
          given to that user by the next job, and ``backup_metrics_file`` becomes
          a link.
        - etcd - peers demand a name of each other that only members' certificates
          have.
        - haproxy - two busy ports, or connections to the statistics, could take all
          connections of the process and fail the check that holds the virtual address.
          The statistics take 100 connections at most now.
        - host - a run that was killed while it changed the firewall left the host
          without any rules. The former rules return now.
        - host - the internal ports were open to hosts of the groups ``application``
          and ``standalone``, and Valkey's bus to hosts without Valkey. ``host_firewall_open``
          admits such a host where it needs one of these ports.
        - patroni - PgBouncer's lookup of passwords leaves out the collection's own
          users.
        - patroni - ``replicator``, ``rewinder`` and ``dumper`` come in only with
          a certificate of their own name. Before, a password was enough for clients
          of a balancer that is a member as well. A standing cluster demands these
          certificates at the end of the first ``site.yml`` that reaches all hosts.
        - patroni - fencing powers off declared members at declared addresses only,
          whatever the store says.
        - patroni - the REST API demands a user and a generated password for everything
          that changes something, beside certificate and address.
        - preflight - ``backup_plain_http`` refuses an ``http://`` endpoint in ``pgbackrest_repositories``,
          too.
        - restore_logical.yml, events_import.yml, akka_import.yml, akka_azure_migrate.yml
          - the password of the temporary superuser no longer gets into the journal
          of the backup host.
    fragments:
      - 0.2.0.yml
      - another-controller.yml
      - applications.yml
      - azure.yml
      - backup-jobs.yml
      - backup-user.yml
      - check-projections.yml
      - checks-that-said-ok.yml
      - clusters-at-rest.yml
      - contract.yml
      - data-directories.yml
      - door.yml
      - drivers.yml
      - empty-passwords.yml
      - encrypted-archives.yml
      - etcd-full.yml
      - etcd-revoked.yml
      - etcd-stop.yml
      - events-import.yml
      - events.yml
      - examples.yml
      - expired-gap.yml
      - export-inventory.yml
      - faults.yml
      - firewall-back.yml
      - firewall-ports.yml
      - first-check.yml
      - first-host-down.yml
      - foreign-journeys.yml
      - foreign-settings.yml
      - foreign.yml
      - guard-empty-folder.yml
      - guard-fencing.yml
      - haproxy-checks.yml
      - haproxy-dead-member.yml
      - haproxy-debian-12.yml
      - house.yml
      - inner-walls.yml
      - kept-postgresql.yml
      - kubernetes.yml
      - lag-at-rest.yml
      - leader-that-stops.yml
      - least-privilege.yml
      - leaving.yml
      - lock-delay.yml
      - metrics-by-part.yml
      - mistakes.yml
      - monitoring.yml
      - names-in-queries.yml
      - own-names.yml
      - package-restarts.yml
      - packages.yml
      - packaging.yml
      - patroni-certificates.yml
      - pgbackrest.yml
      - pgbouncer-console.yml
      - plays-anywhere.yml
      - ports.yml
      - postgresql-settings.yml
      - postgresql-update.yml
      - programs.yml
      - progress-without-end.yml
      - questions.yml
      - recover-secrets.yml
      - renumber.yml
      - report.yml
      - restarts-seen.yml
      - restarts.yml
      - restore-postgresql.yml
      - rights.yml
      - rooms.yml
      - rotation.yml
      - routes-without-server.yml
      - sandboxes.yml
      - settled.yml
      - sites-adopt.yml
      - supported_ansible_core.yml
      - switchover.yml
      - taken-over-once.yml
      - tls-passphrase.yml
      - two-authorities.yml
      - umask.yml
      - upgrade-postgresql.yml
      - upgrade-release.yml
      - valkey-8-0-users.yml
      - valkey-backup.yml
      - valkey-clients.yml
      - valkey-databases.yml
      - valkey-day2.yml
      - valkey-identity.yml
      - valkey-jobs.yml
      - valkey-migration.yml
      - valkey-next-release.yml
      - valkey-releases.yml
      - valkey-respread.yml
      - valkey-slots.yml
      - valkey-yield.yml
    modules:
      - description: Read a journal of Akka.Persistence.Azure into an archive for
          PostgreSQL.
        name: akka_azure_migrate
        namespace: ''
      - description: Export journal, tags, metadata and snapshots of Akka.NET into
          an archive.
        name: akka_export
        namespace: ''
      - description: Import an archive of Akka.NET's journal and snapshots.
        name: akka_import
        namespace: ''
      - description: Point package sources to another Debian release.
        name: apt_release
        namespace: ''
      - description: Ask the members of a cluster in turn until one answers.
        name: ask
        namespace: ''
      - description: Read the catalogue of backups of every engine and repository.
        name: backup_info
        namespace: ''
      - description: Keep declared backup jobs as systemd timers.
        name: backup_schedule
        namespace: ''
      - description: Read what a running cluster has on a host, whoever made it.
        name: cluster_facts
        namespace: ''
      - description: Check the variables of a playbook of this collection, and give
          them their types.
        name: contract
        namespace: ''
      - description: Log in where applications do, with their users and passwords.
        name: endpoint_check
        namespace: ''
      - description: Write on the controller how applications connect.
        name: endpoints
        namespace: ''
      - description: Add, promote, move or remove a member of an etcd cluster.
        name: etcd_member
        namespace: ''
      - description: Free space in an etcd cluster that has reached its quota.
        name: etcd_space
        namespace: ''
      - description: Export a Marten event store, or a range of its events, into an
          archive.
        name: event_store_export
        namespace: ''
      - description: Import an archive into a Marten event store.
        name: event_store_import
        namespace: ''
      - description: Write the inventory that would keep a running cluster.
        name: export_inventory
        namespace: ''
      - description: Read which servers HAProxy routes to.
        name: haproxy_info
        namespace: ''
      - description: Read whether a host's services run, its addresses, and how long
          its certificates last.
        name: host_status
        namespace: ''
      - description: Write the tier of an inventory as manifests for Kubernetes.
        name: kubernetes_manifests
        namespace: ''
      - description: Ask whether the packages that a host needs can be had.
        name: package_probe
        namespace: ''
      - description: Read which packages would be upgraded and which services still
          run an old program.
        name: package_status
        namespace: ''
      - description: Restart, reload, rebuild or tag a Patroni member, pause and resume
          Patroni.
        name: patroni_member
        namespace: ''
      - description: Hand the leadership of a Patroni cluster to another member.
        name: patroni_switchover
        namespace: ''
      - description: Take one host through the steps of a restore of a Patroni cluster.
        name: pgbackrest_restore
        namespace: ''
      - description: Create a cluster's stanza in pgBackRest's repositories.
        name: pgbackrest_stanza
        namespace: ''
      - description: Read PgBouncer's pools and databases.
        name: pgbouncer_info
        namespace: ''
      - description: Pause, resume and reconnect PgBouncer's pools.
        name: pgbouncer_pool
        namespace: ''
      - description: Keep advisory locks from everybody for a while after a standby's
          promotion.
        name: postgresql_lock_delay
        namespace: ''
      - description: Change passwords of PostgreSQL's roles without dropping pooled
          clients.
        name: postgresql_passwords
        namespace: ''
      - description: Declare settings of databases and roles, and renew the pools'
          connections.
        name: postgresql_session_defaults
        namespace: ''
      - description: Check settings against what a running PostgreSQL accepts.
        name: postgresql_settings
        namespace: ''
      - description: Prepare a standalone PostgreSQL for a cluster that follows it,
          and stop it when the cluster takes over.
        name: postgresql_standalone
        namespace: ''
      - description: Take one host through the steps of an upgrade of PostgreSQL in
          a Patroni cluster.
        name: postgresql_upgrade
        namespace: ''
      - description: Copy a PostgreSQL cluster into its next major version while it
          works, and let the copy take over.
        name: postgresql_upgrade_copy
        namespace: ''
      - description: Try an upgrade of PostgreSQL on the newest backup.
        name: postgresql_upgrade_rehearsal
        namespace: ''
      - description: Install the collection's programs on a host and keep them running.
        name: program
        namespace: ''
      - description: Replace the folders of the collection's programs, each as a whole.
        name: program_folders
        namespace: ''
      - description: Run a module, and tell how far the work on its host is.
        name: progress
        namespace: ''
      - description: Let only one run of a playbook at a time change the cluster.
        name: run_lock
        namespace: ''
      - description: Show a cluster, or what is wrong with it, on one screen.
        name: screen
        namespace: ''
      - description: Make a lost folder of secrets again from the hosts.
        name: secrets_recovery
        namespace: ''
      - description: Tell whether a host is as the last complete run left it.
        name: settled
        namespace: ''
      - description: Ask a host all that a status screen shows, at once.
        name: status
        namespace: ''
      - description: Stop units and delete files permanently.
        name: teardown
        namespace: ''
      - description: Check that servers use the certificates that are on disk.
        name: tls_check
        namespace: ''
      - description: Take a step of a rotation of certificates, in their folder on
          the controller.
        name: tls_rotation
        namespace: ''
      - description: Make a backup of a whole Valkey cluster, all shards at one moment.
        name: valkey_backup
        namespace: ''
      - description: Fail over a shard of a Valkey cluster to a replica.
        name: valkey_failover
        namespace: ''
      - description: Delete all keys of a Valkey cluster.
        name: valkey_flush
        namespace: ''
      - description: Make a Valkey cluster forget the instances of a machine that
          is gone.
        name: valkey_forget
        namespace: ''
      - description: Rebuild a lost or damaged nodes.conf of Valkey instances.
        name: valkey_identity
        namespace: ''
      - description: Reconnect the servers of a Valkey cluster after their addresses
          changed.
        name: valkey_meet
        namespace: ''
      - description: Restore a Valkey cluster of any number of shards from a backup.
        name: valkey_restore
        namespace: ''
      - description: Assign slots of a Valkey cluster by range, by weight, or away
          from a node.
        name: valkey_slots
        namespace: ''
    objects:
      role:
        - description: Backup jobs, their schedule, their catalogue.
          name: backup
          namespace: null
        - description: Metrics, alerts, and who gets them.
          name: monitoring
          namespace: null
        - description: Physical backups and WAL of PostgreSQL.
          name: pgbackrest
          namespace: null
    plugins:
      filter:
        - description: Alerts for Prometheus, sized to a timing profile.
          name: alert_rules
          namespace: null
        - description: Statements that close databases to all but their own users.
          name: database_admission
          namespace: null
        - description: Users, databases, pools and certificates, with what applications
            need.
          name: declared
          namespace: null
        - description: The networks that lines of pg\_hba.conf admit.
          name: hba_networks
          namespace: null
        - description: Whether an address lies in one of several networks.
          name: in_networks
          namespace: null
        - description: Steps of a rolling update of PostgreSQL.
          name: patroni_restart_order
          namespace: null
        - description: Lines of PgBouncer's section of databases.
          name: pgbouncer_lines
          namespace: null
        - description: Order in which hosts go to the next release of Debian.
          name: release_order
          namespace: null
        - description: Statements that give a database's schemas their owners and
            rights.
          name: schema_access
          namespace: null
        - description: Whether all hosts together need nothing.
          name: settled_together
          namespace: null
        - description: Address in the form that a URL needs.
          name: uri_host
          namespace: null
        - description: URL of a port of a host.
          name: url
          namespace: null
        - description: Steps of a rolling restart of Valkey instances.
          name: valkey_restart_order
          namespace: null
        - description: Find weak passwords without showing them.
          name: weak_passwords
          namespace: null
      lookup:
        - description: The dashboards, as files for Grafana or for Prometheus itself.
          name: dashboards
          namespace: null
    release_date: '2026-12-26'
  0.3.0:
    changes:
      breaking_changes:
        - A restore cannot be rolled back after clients have been admitted. Complete
          any restore before upgrading.
        - Backup jobs, rather than ``pgbackrest backup``, now expire backups.
        - Change data capture uses the new ``NAME_cdc`` slot, and ``patroni_config``
          no longer purges logical slots.
        - Declared extensions are updated automatically, and unknown extensions require
          ``patroni_extensions_extra``.
        - Declared users and databases lose undeclared privileges. Existing clusters
          require ``confirm_revoke`` first.
        - Event store imports return ``conflicts`` instead of ``skipped``, and ``valkey_meet``
          returns ``unreachable_nodes`` instead of ``unreachable``.
        - In-place major upgrades require a recent successful rehearsal.
        - Internal modules, filters and derived variables are now private or have
          been removed.
        - Messages, task names and text output have been reworded. Rule IDs and metric
          names are unchanged.
        - Playbooks that make changes fail if an unlisted host is unreachable. Cluster-wide
          operations reject ``--limit``.
        - Replace ``switchover_ignored_balancers`` with ``cluster_hosts_down``, and
          ``pgbackrest_adopt`` with ``confirm_new_cluster``.
        - Replicas enable ``hot_standby_feedback``, and lose their client connections
          if they lag by more than 15 seconds.
        - Restores and upgrades - the ``back`` action is now ``rollback``, and ``upgrade_way``
          is now ``upgrade_method``.
        - The Valkey user names ``sentinel`` and ``sentinel_check`` are reserved.
        - ansible-core 2.19 or later is required. ``requirements.txt`` no longer installs
          ``jmespath``, ``psycopg`` or ``valkey``.
        - pgbouncer_pool - three ``reason`` values were renamed to ``requested``,
          ``timeout`` and ``not paused``.
      bugfixes:
        - Backups - a scheduled event archive can cover more than 64 days.
        - Backups - one failing repository, dump or host no longer blocks the others.
        - Backups - preflight rejects incomplete or duplicate ``backup_offsite`` targets.
        - Boot - do not start services without their data mounts, and tolerate IP
          addresses that are assigned late.
        - Controller - support ansible-core 2.22, and hold the run lock across reboots.
        - Event stores - an Akka.NET import with ``on_conflict=skip`` skipped only
          the first 1,000 conflicting actors and appended events to the others. Check
          mode now detects ``ordering`` values that are in use.
        - Failover - an unreachable backup host no longer delays a promotion, and
          a missing watchdog device is detected before deployment.
        - Load balancers - adding a balancer no longer moves the virtual IP, and renewing
          a pool no longer disconnects clients.
        - Load balancers - port 5002 now has a backend in ``synchronous`` mode with
          Patroni 4.
        - Monitoring - fix false alerts during switchovers, missing disk alerts, and
          Valkey exporter authentication on Debian 12.
        - PostgreSQL - ``patroni_parameters`` now overrides computed parameters, and
          ``adopt.yml`` works for a new cluster.
        - Power failures - etcd and PostgreSQL now start after a package installation
          was interrupted.
        - Power failures - prevent the loss of newly generated secrets and Valkey's
          ``nodes.conf``, and recover from a truncated AOF or a partial replica.
        - Restores - fix ``restore_type=backup``, and logical restores of database
          settings, TimescaleDB, pg_cron and PostGIS.
        - Upgrades - fix several rollback and resume failures, including one after
          which cleanup would have deleted the only copy of the data.
        - Upgrades - rebuild indexes when the collation version changes.
        - Valkey - fix atomic slot migration on version 9, the resumption of interrupted
          resharding, and the repair of modified ACLs.
        - Valkey - modules and helper services now trust only the configured CA.
        - upgrade_postgresql.yml - a rerun resumes pools that an interrupted run left
          paused, using the new ``keep_manual_pause`` option of ``pgbouncer_pool``.
      deprecated_features:
        - The variables ``site_all_tiers`` and ``site_all_tiers_after`` have no effect.
      known_issues:
        - The Kubernetes manifests are experimental and have never run on a cluster.
          Ubuntu and the PGDG repository are untested.
      major_changes:
        - Backups - ``clone.yml`` creates or refreshes a cluster from another cluster's
          backups, with optional data masking.
        - Backups - ``disaster_recovery.yml`` rebuilds PostgreSQL and Valkey on empty
          hosts from the backups and an encrypted recovery kit.
        - Backups - ``restore_postgresql.yml`` supports lost data directories, new
          hosts, tablespaces and delta restores, and needs about half the downtime.
        - Operations - all playbooks honor ``cluster_hosts_down``, and ``reboot.yml``
          performs rolling reboots.
        - Operations - in the four-host lab, ``site.yml`` applies a configuration
          change in about a quarter of the previous time.
        - PostgreSQL - ``cluster_postgresql_version`` and ``host_package_source``
          select the major version and the package repository.
        - PostgreSQL - ``patroni_logical_slots`` declares logical replication slots
          that survive failover.
        - PostgreSQL - declaring an extension on a database installs its packages,
          preloads its library and creates it.
        - Valkey - ``valkey_mode=replication`` runs one primary with Sentinel behind
          a single address, for Celery, RQ, Sidekiq and BullMQ.
      minor_changes:
        - Backups - ``site.yml`` starts the first backup, ``status.yml`` shows the
          recovery window, and drills verify off-site Valkey backups.
        - Documentation - add a searchable site with a tutorial, a production checklist
          and a generated reference.
        - Event stores - reduce the impact of exports on writers, and generate Debezium
          settings.
        - Load balancers - add an HTTP health endpoint on port 5008, and ``haproxy_vip_command``
          for floating IPs.
        - Monitoring - detect configuration drift, missing firewall rules, unusable
          backups, and Valkey primaries that reject writes.
        - Output - the ``holdfast.persistence.readable`` callback prints each error
          once, as plain text, and omits the headings of skipped plays.
        - PostgreSQL - add tuning profiles (``patroni_workload``), the ``remote_apply``
          mode, reporting replicas and user removal.
        - PostgreSQL - load ``pg_stat_statements``, log slow statements, and report
          top queries, lock waits and bloat.
        - PostgreSQL - shorten the client pause during a switchover.
        - PostgreSQL - terminate the largest session before a host runs out of memory.
        - Valkey - validate memory and client limits against the running server, and
          reject slot migrations with oversized keys.
      release_summary: This release adds disaster recovery in one command, Valkey
        with Sentinel, PostgreSQL extensions, and logical slots that survive failover.
        It also makes deployments and restores faster. Read the porting guide, ``docs/porting.md``,
        before upgrading from 0.2.0.
    fragments:
      - 0.3.0.yml
    modules:
      - description: Manage PostgreSQL roles, databases, extensions, schemas and privileges.
        name: postgresql_objects
        namespace: ''
      - description: Switch a Sentinel\-managed Valkey primary over to a replica.
        name: valkey_switchover
        namespace: ''
    plugins:
      callback:
        - description: Print each error once, as plain text.
          name: readable
          namespace: null
    release_date: '2027-01-02'
  0.4.0:
    changes:
      breaking_changes:
        - A Valkey primary hands over to a running replica on every restart.
        - A ``backup_offsite`` prefix belongs to one cluster, and ``locked`` is verified
          on S3.
        - A cluster that has a repository but no backup host runs the weekly restore
          drill on its first PostgreSQL host.
        - A job's ``timeout`` limits the time without progress instead of the run
          time, and defaults to two hours.
        - A primary whose VM or network stalls for more than 3 seconds fails over.
          Raise ``patroni_primary_lease`` if such pauses are routine.
        - A restore whose data clients may have changed is resumed only with ``restore_unfinished=resume``.
        - Certificates are valid for as long as their CA by default, and ``site.yml``
          reissues shorter ones.
        - Event imports take the run lock.
        - Every playbook needs the passphrase of the secret store. The first run imports
          and deletes the files in ``cluster_secrets_dir``.
        - Members that missed a restore are recorded in etcd. Rebuild such members
          before you upgrade the collection.
        - Preflight rejects a ``disk`` repository if there is a dedicated backup host,
          which never backed up to it.
        - Preflight rejects names, passwords and paths that do not match their grammar,
          addresses that are in use, and configurations that serve something else.
        - Some variables, playbooks, module options, return values, rules and alerts
          have been renamed. An old variable name is an error that reports the new
          one.
        - The ``readable`` callback prints one line per stage, the changes and a summary.
        - The event store and PgBouncer modules and ``pgbackrest_stanza`` require
          psycopg2 or psycopg 3 on the host. The roles install it.
        - Transaction pools close ``WITH HOLD`` cursors after each transaction, and
          the Kubernetes poolers apply ``pgbouncer_isolation``.
        - Values in ``etcd_extra_environment`` are quoted for systemd.
        - '``check.yml`` fails if a member lacks a file that the primary''s data needs,
          and such a member is not promoted.'
        - '``clone_sql`` runs as the database''s owner unless the entry has a ``role``,
          and probes run read-only. The user name ``holdfast_limited`` is reserved.'
        - '``restore_kind=globals`` overwrites existing roles only with ``restore_replace=true``,
          and never those in the inventory.'
        - patroni_cluster_info - the wait for a copy is extended with ``unit`` instead
          of ``monitor_password``.
        - pgbouncer_info, pgbouncer_pool - ``socket`` must lead to a socket named
          ``.s.PGSQL.PORT``.
      bugfixes:
        - Backups - a cluster no longer archives to, prunes or deletes a destination
          that another cluster uses.
        - Backups - a failed job or drill, or an overdue backup, is no longer hidden
          by a success elsewhere.
        - Backups - a passphrase that cannot open the existing backups is never deployed.
        - Backups - drills, listings and progress reports work with 100,000 tables.
        - Backups - pruning no longer fails on a locked bucket, or erases the history
          of a versioned one.
        - Backups - restore to a target at which a prepared transaction was open shortly
          before a failover.
        - Kubernetes - the manifests can be generated without hosts, and updated after
          a change of the image or the storage size.
        - Load balancers - a partitioned host gives up the virtual IP, and connections
          wait instead of reaching a server that is frozen or recovering.
        - Monitoring - playbooks suppress only the alerts for the services that they
          are disrupting.
        - Operations - ``remove_node.yml`` and ``replace_node.yml`` no longer skip
          their safety checks with ``--limit``.
        - Operations - all playbooks that stop, restart or promote a member check
          the same preconditions.
        - Operations - copies, WAL replay, crash recovery, shutdowns and Valkey synchronization
          no longer time out while they are making progress.
        - Operations - names and passwords with spaces, quotes, dots or non-ASCII
          characters are quoted correctly.
        - Operations - playbooks no longer modify a host of another cluster with the
          same name, or delete services that the collection has not configured.
        - Operations - the run lock is no longer taken over by a container with the
          same host name, and a run that loses it stops.
        - PostgreSQL - a member with outdated data no longer becomes primary, and
          empty members no longer create a new cluster while another may hold the
          data.
        - PostgreSQL - a small change in a host's memory no longer requires a restart,
          and invalidated replication slots of members are recreated.
        - PostgreSQL - an interrupted major upgrade or rollback can be resumed at
          every step. Some reruns deleted data or lost acknowledged writes.
        - Valkey - a primary whose files were deleted, truncated or reverted no longer
          erases its replicas after a quick restart.
        - Valkey - repeating or rolling back a restore no longer loads the wrong backup,
          or deletes data that has no backup.
      known_issues:
        - The Kubernetes manifests are experimental and have never run with the operator.
          Ubuntu and the PGDG repository are untested.
      major_changes:
        - Backups - ``find_changes.yml`` lists the drops, truncations and mass changes
          in the WAL, each with the command that undoes it.
        - Backups - ``restore_repository_time`` uses a versioned bucket as it was
          before an attack, and the backup host keeps a copy that only root can change.
        - Failover - a primary whose host crashes, freezes or is partitioned is replaced
          within seconds. ``failover_drill.yml`` measures this on your hosts.
        - Imports - ``import_postgresql.yml`` imports a database from PostgreSQL 13
          or later while it is in use, and compares every row before the cutover.
        - Imports - ``import_valkey.yml`` imports the keys of a running Redis 6 to
          8 or Valkey into either Valkey mode.
        - Operations - clusters of one or two hosts are supported, and grow to three
          without downtime. ``init.yml`` writes the inventory.
        - Operations - restores, clones, backups, drills and major upgrades continue
          if the controller is lost. A rerun waits for them, and ``cancel.yml`` stops
          them.
        - Secrets - an encrypted store on the hosts and with the backups lets any
          controller that has its passphrase run any playbook.
      minor_changes:
        - Backups - by default, a repository can restore the last 30 days as long
          as its disk has space.
        - Backups - disaster recovery starts archiving, monitoring and Valkey before
          it waits for the replicas, which can restore in parallel with the primary.
        - Backups - support SFTP servers as repositories and off-site targets, and
          choose the number of pgBackRest processes from the cores.
        - Event stores - import exports in ``jsonl`` format, except those of release
          0.3.
        - Kubernetes - back up Valkey with a CronJob.
        - Monitoring - report unfinished operations, stalled imports, unlocked backups,
          expiring passwords, old data, and slots that could fill the disk.
        - Operations - ``site.yml``, ``status.yml``, ``check.yml`` and ``switchover.yml``
          are faster, and ``status.yml`` shows the last five runs.
        - PgBouncer - ``pgbouncer_processes`` runs several processes on each load
          balancer.
        - PostgreSQL - reserve huge pages on members with at least 8 GB of ``shared_buffers``.
        - PostgreSQL - support version 19, as tested with its first release candidate.
        - PostgreSQL - with ``upgrade_reverse``, a logical upgrade can be rolled back
          without losing the writes since the cutover.
        - Secrets - ``site.yml`` applies a password that changes in the inventory
          as a rotation.
        - The collection no longer depends on ``community.postgresql``. An ``ansible-builder``
          definition and a guide cover AWX and CI pipelines.
      release_summary: This release supports clusters from one host upward, imports
        data while it is in use, fails over within seconds, and finds and undoes mistakes.
        The controller no longer holds state, and long operations survive its loss.
        Read the porting guide, ``docs/porting.md``, before upgrading from 0.3.0.
      removed_features:
        - The ``keys`` result of ``valkey_cluster_info``, and the British spelling
          of ``holdfast-backup catalog``.
        - The variables ``site_all_tiers``, ``site_all_tiers_after`` and ``tls_rotation_step``.
        - Upgrades from 0.1 and 0.2, including the single generated CA and the ``legacy``
          tuning profile. Run release 0.3 first.
        - '``export_inventory.yml``. To migrate an existing Patroni cluster, deploy
          a standby cluster and promote it.'
        - '``recovery_kit.yml``, the ``recovery_kit_current`` rule and ``HOLDFAST_CA_PASSPHRASE``,
          which the secret store replaces.'
      security_fixes:
        - A clone's SQL no longer has the source's repository credentials in its environment,
          and masked values no longer remain in statistics or logs.
        - A compromised host can no longer request files from the controller, or create
          files outside the secrets directory.
        - A database's owner can no longer have code run as the superuser through
          settings, names, triggers, checks or index expressions.
        - The sample ``ansible.cfg`` sets ``inject_facts_as_vars = False``, so that
          a compromised host cannot override its inventory variables.
        - Users outside the inventory no longer keep access to a declared database
          that was recreated by hand.
        - Users that were locked or removed after the recovery target can no longer
          log in to the restored cluster.
        - '``check.yml`` no longer lets one application''s code run as another application
          in a shared database.'
    fragments:
      - 0.4.0.yml
    modules:
      - description: Reclaim space in an etcd cluster that has reached its quota.
        name: etcd_defragment
        namespace: ''
    release_date: '2027-01-09'
