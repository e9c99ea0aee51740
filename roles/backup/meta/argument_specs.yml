---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Schedule backup jobs and maintain the backup catalog
    description:
      - Installs the C(holdfast-backup) command and its systemd timers, which create, verify, prune and upload backups independently of the controller.
      - Runs on the hosts in the C(backup) group. If that group is empty, the role runs on the PostgreSQL hosts, and the current primary
        takes the physical backups.
      - The first host in the C(backup) group stores the logical dumps and Valkey backups, and manages their off-site copies.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.2.0
    options:
      backup_jobs:
        description:
          - Backup jobs to schedule, in the format accepted by M(holdfast.persistence.backup_schedule). Each host skips any job types that it cannot run.
          - Defaults to a full physical backup on Sundays, a differential backup on all other days, and a restore drill on Saturdays. Daily jobs
            dump all databases and roles, back up Valkey and prune old backups. If O(backup_offsite) is set, the default schedule also includes uploads.
          - C(pgbackrest) jobs accept the options C(type) (full, diff, incr) and C(repositories) (names from C(pgbackrest_repositories)).
          - C(logical) jobs accept C(sections) (full, schema, data, globals), C(databases), C(parallel) and C(source) (replica, primary).
          - C(valkey) jobs accept C(type) (rdb, aof) and C(source) (auto, primary, replica).
          - C(events) jobs accept C(kind) (marten, akka), C(database), C(schema), C(snapshot_schema), C(mapping), C(archive), C(days) (number of days to export,
            unlimited by default), C(tenants), C(types), C(carry), C(recipients), C(parallel) and C(source).
          - C(drill) jobs accept C(engines) (postgresql, valkey, events) and C(probes) (see O(backup_drill_probes)).
          - C(prune) jobs accept C(engines). C(upload) jobs accept C(engines) and C(targets).
          - Unless the list is empty or has a job of the same kind, three jobs are added. C(names) records the table names for C(find_changes.yml)
            every 15 minutes, C(snapshot) updates the protected copy every hour, and C(lock) verifies the locked buckets every day.
        type: list
        elements: dict
        options:
          name:
            description: Unique name of the job.
            type: str
            required: true
          kind:
            description: Type of job.
            type: str
            choices: [pgbackrest, logical, valkey, events, prune, upload, drill, metrics, names, snapshot, lock]
            required: true
          calendar:
            description: Schedule, as a systemd.time(7) calendar expression such as V(Sun 01:30).
            type: str
            required: true
          where:
            description:
              - Where the job runs. V(here), the default, always runs it on this host.
                V(primary) and V(replica) run it only while the host is the Patroni primary or the first replica, respectively.
              - V(first) runs it on the first PostgreSQL host that is running. Without a backup host, this is the default for dumps, drills and similar jobs.
            type: str
            choices: [here, primary, replica, first]
          delay:
            description: Maximum random start delay, in seconds. Defaults to 300.
            type: int
          persistent:
            description: Whether to run the job as soon as possible if a scheduled run was missed. Defaults to V(true).
            type: bool
          nice:
            description: CPU scheduling priority (nice value), from -20 to 19. Defaults to 10.
            type: int
          io_class:
            description: I/O scheduling class. Defaults to V(best-effort).
            type: str
            choices: [best-effort, idle, realtime, none]
          io_priority:
            description: Priority within the I/O scheduling class. Defaults to V(7), the lowest.
            type: int
          rate:
            description: Maximum write rate to O(backup_dir) in bytes per second, such as V(20M). Unlimited by default.
            type: str
          timeout:
            description: Number of seconds without progress after which the job fails. Defaults to 7200. The total run time is not limited.
            type: int
          wait:
            description: Maximum number of seconds to wait for another job that uses the same resource. Defaults to 3600.
            type: int
          options:
            description: Options specific to the job type.
            type: dict
      backup_dir:
        description: Directory for logical dumps, Valkey backups, verification results, and the temporary servers used during restores.
        type: path
        default: /var/lib/holdfast/backup
      backup_retention:
        description:
          - Local retention policy per engine (C(logical), C(valkey), C(events)). Each policy is a dictionary with the rules C(count), C(days),
            C(daily), C(weekly), C(monthly) and C(yearly). A backup is kept if any rule matches it.
          - The latest successful backup, the latest verified backup, and any backups newer than the latest successful one are always kept. If no
            rule is set, nothing is deleted.
          - pgBackRest retention is configured separately for each repository.
        type: dict
        default:
          logical: {daily: 7, weekly: 4, monthly: 12}
          valkey: {daily: 7, weekly: 4, monthly: 12}
          events: {daily: 7, weekly: 4, monthly: 12}
      backup_offsite:
        description: Buckets and SFTP servers that receive a copy of every successful dump and Valkey backup. pgBackRest uploads physical backups separately.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name used in messages and in the backup catalog.
            type: str
            required: true
          type:
            description: Type of storage.
            type: str
            choices: [s3, azure, sftp]
            required: true
          bucket:
            description: S3 bucket name.
            type: str
          container:
            description: Azure container name.
            type: str
          prefix:
            description: Path prefix within the bucket or container, or directory on the SFTP server. Defaults to the cluster name.
            type: str
          endpoint:
            description: Host name or URL of the object store. C(http://) is accepted only for the local host. Defaults to the provider's endpoint.
            type: str
          port:
            description: Object store port. Defaults to 443 for HTTPS, and to 22 for SFTP.
            type: int
          region:
            description: S3 region.
            type: str
          provider:
            description: S3 provider name in rclone, such as V(AWS). Defaults to V(Other).
            type: str
          account:
            description: Azure storage account name.
            type: str
          key:
            description: S3 access key ID or Azure storage account key. If omitted, the host's cloud identity is used.
            type: str
            no_log: true
          key_secret:
            description: S3 secret access key.
            type: str
            no_log: true
          uri_style:
            description: Whether the bucket or account name appears in the URL path or in the host name. Defaults to V(path) for S3 and V(host) for Azure.
            type: str
            choices: [path, host]
          ca_file:
            description: Path to the object store's CA certificate, if it is not in the system trust store.
            type: path
          user:
            description: User name on an V(sftp) server.
            type: str
          private_key:
            description: Content of the user's SSH private key, without a passphrase.
            type: str
            no_log: true
          known_hosts:
            description: All of the V(sftp) server's host keys, as C(ssh-keyscan) prints them. A server with any other key is rejected.
            type: str
          encrypt:
            description:
              - Whether to encrypt file names and contents before uploading. Defaults to V(true).
              - If encryption is disabled, backups are signed with an HMAC so that tampering can be detected. The HMAC uses the C(offsite_<name>) secret.
            type: bool
          crypt_password:
            description: Encryption password. Defaults to the generated secret C(offsite_<name>). Never change this password. Keep a
              copy in a separate location.
            type: str
            no_log: true
          locked:
            description:
              - Whether the bucket uses versioning and object lock to retain deleted or overwritten objects (docs/immutable_backups.md). Preflight issues
                a warning unless this is V(true). On S3, C(site.yml) and a daily job verify the lock.
            type: bool
          rate:
            description: Maximum upload rate in bytes per second, such as V(5M). Unlimited by default.
            type: str
          verify:
            description: Whether uploads are verified by comparing checksums or by downloading the files again. Defaults to V(checksum).
            type: str
            choices: [checksum, content]
          retention:
            description: Retention policy for the off-site copies, in the same format as O(backup_retention). By default, all copies are kept.
            type: dict
      backup_limits:
        description: Maximum age in hours of the latest successful backup and the latest verification, per engine. V(0) disables the check.
        type: dict
        default:
          postgresql: {good: 30, verified: 192}
          logical: {good: 30, verified: 0}
          valkey: {good: 30, verified: 192}
      backup_drill_probes:
        description: Queries to run against the restored PostgreSQL server during a drill. Each must return a single true value.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name shown in the drill report. Defaults to the query text.
            type: str
          database:
            description: Database to query. Defaults to C(postgres).
            type: str
          query:
            description: SQL query, for example V(SELECT count(*) > 0 FROM orders).
            type: str
            required: true
      backup_metrics_file:
        description: Metrics file for the textfile collector of the Prometheus node exporter. If empty, no file is written.
        type: str
        default: /var/lib/prometheus/node-exporter/holdfast_backup.prom
