---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Backup jobs, their schedule, their catalogue
    description:
      - Installs one small program, C(holdfast-backup), and the jobs that call it as systemd timers, so that backups are made, verified,
        pruned and carried off site while no controller is there.
      - On hosts of the group C(backup); without one, on the PostgreSQL hosts, where physical backups are made by whichever is the primary.
      - Dumps, Valkey's backups and their copies are kept by the first host of the group C(backup).
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.2.0
    options:
      backup_jobs:
        description:
          - The jobs. Those of a kind that a host can't run are left out there.
          - Computed if not given, a full physical backup each Sunday, a differential one on the other days, dumps of all databases and
            roles, Valkey's backup, and the retention each day, a drill each Saturday; with O(backup_offsite) the copies as well.
          - Each entry is as M(holdfast.persistence.backup_schedule) takes it. C(options) by kind are - C(pgbackrest), C(type) (full, diff,
            incr) and C(repositories), names of C(pgbackrest_repositories); C(logical), C(sections) (full, schema, data, globals),
            C(databases), C(parallel), C(source) (replica, primary); C(valkey), C(type) (rdb, aof) and C(source) (auto, primary,
            replica); C(events), C(kind) (marten, akka), C(database), C(schema), C(snapshot_schema), C(mapping), C(archive),
            C(days) (of events, all if not given), C(tenants), C(types), C(carry), C(recipients), C(parallel), C(source); C(drill), C(engines)
            (postgresql, valkey, events) and C(probes) as O(backup_drill_probes); C(prune) C(engines);
            C(upload) C(engines) and C(targets).
        type: list
        elements: dict
        options:
          name:
            description: Name of its own.
            type: str
            required: true
          kind:
            description: What it does.
            type: str
            choices: [pgbackrest, logical, valkey, events, prune, upload, drill, metrics]
            required: true
          calendar:
            description: When it runs, as systemd.time(7) says it, for example V(Sun 01:30).
            type: str
            required: true
          where:
            description: Whether it runs always, or only where Patroni says the primary, or the first replica, is at that time. V(here) if not given.
            type: str
            choices: [here, primary, replica]
          delay:
            description: Longest random delay of a run, in seconds. 300 if not given.
            type: int
          persistent:
            description: Whether a missed run is made up for. True if not given.
            type: bool
          nice:
            description: Niceness, a number from -20 to 19. 10 if not given.
            type: int
          io_class:
            description: Scheduling class of input and output. V(best-effort) if not given.
            type: str
            choices: [best-effort, idle, realtime, none]
          io_priority:
            description: Priority in that class, V(7) is the lowest and is taken if not given.
            type: int
          rate:
            description: Bytes a second that it may write to O(backup_dir), such as V(20M). No limit if not given.
            type: str
          timeout:
            description: Seconds after which a run is ended. A day if not given.
            type: int
          wait:
            description: Seconds that it waits for another job of the same resource. 3600 if not given.
            type: int
          options:
            description: What its kind understands.
            type: dict
      backup_dir:
        description: Folder of dumps, Valkey's backups, proofs, and of temporary servers during restores.
        type: path
        default: /var/lib/holdfast/backup
      backup_retention:
        description:
          - What is kept here of each engine (C(logical), C(valkey), C(events)), a dictionary of C(count), C(days), C(daily), C(weekly), C(monthly), C(yearly);
            what one of them wants stays.
          - Whatever it says, the last good backup, the last proved one, and what is not superseded by a newer good one stay. Without
            a rule nothing is deleted. pgBackRest's own retention is part of its repositories.
        type: dict
        default:
          logical: {daily: 7, weekly: 4, monthly: 12}
          valkey: {daily: 7, weekly: 4, monthly: 12}
          events: {daily: 7, weekly: 4, monthly: 12}
      backup_offsite:
        description: Object stores that get a copy of every good dump and Valkey backup. pgBackRest carries physical backups itself.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name, for messages and the catalogue.
            type: str
            required: true
          type:
            description: Kind of the store.
            type: str
            choices: [s3, azure]
            required: true
          bucket:
            description: Name of the bucket (V(s3)).
            type: str
          container:
            description: Name of the container (V(azure)).
            type: str
          prefix:
            description: Folder in it. The name of the cluster if not given.
            type: str
          endpoint:
            description: Host name or URL of the store, C(http://) only on this host. That of the provider if not given.
            type: str
          port:
            description: Port of the store, where it is not that of HTTPS.
            type: int
          region:
            description: Region (V(s3)).
            type: str
          provider:
            description: Name of the provider as rclone knows it (V(s3)), such as V(AWS). V(Other) if not given.
            type: str
          account:
            description: Account (V(azure)).
            type: str
          key:
            description: Access key, or the account's key. The host's own identity in the cloud if not given.
            type: str
            no_log: true
          key_secret:
            description: Secret of the access key (V(s3)).
            type: str
            no_log: true
          uri_style:
            description: Whether the bucket or account is part of the path or of the host name. V(path) if not given.
            type: str
            choices: [path, host]
          ca_file:
            description: File with the CA certificate of the store, where the system does not know it.
            type: path
          encrypt:
            description:
              - Whether names and content are encrypted on this host before they leave it. True if not given.
              - Otherwise the secret C(offsite_<name>) keys a digest of each copy, by which a forged one is refused.
            type: bool
          crypt_password:
            description: Password of that encryption. If not given, the secret C(offsite_<name>) is made and used. Keep a copy elsewhere, and never change it.
            type: str
            no_log: true
          locked:
            description: Whether the store keeps what somebody deletes or overwrites, by versions and object lock (docs/backup.md). Preflight warns if not.
            type: bool
          rate:
            description: Bytes a second to send, such as V(5M). No limit if not given.
            type: str
          verify:
            description: Whether a copy is compared by the store's checksums, or read back whole. V(checksum) if not given.
            type: str
            choices: [checksum, content]
          retention:
            description: As O(backup_retention), for the copies. All are kept if not given.
            type: dict
      backup_limits:
        description: For each engine, how many hours old the last good backup and the last proof may be. V(0) demands nothing.
        type: dict
        default:
          postgresql: {good: 30, proved: 192}
          logical: {good: 30, proved: 0}
          valkey: {good: 30, proved: 192}
      backup_drill_probes:
        description: Queries that PostgreSQL, restored by a drill, must answer with one true value.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name in the verdict; the query itself if not given.
            type: str
          database:
            description: Database that is asked. C(postgres) if not given.
            type: str
          query:
            description: The query, for example V(SELECT count(*) > 0 FROM orders).
            type: str
            required: true
      backup_metrics_file:
        description: File that the textfile collector of Prometheus's node exporter reads. Empty for none.
        type: str
        default: /var/lib/prometheus/node-exporter/holdfast_backup.prom
