---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Generate Kubernetes manifests for the cluster
    description:
      - Generates manifests for a CloudNativePG cluster and a Valkey StatefulSet from the inventory, without contacting the hosts or Kubernetes.
      - The manifests are accepted by a real API server with the CloudNativePG 1.30 definitions, but have not been tested with the operator.
    options:
      kubernetes_dir:
        description: Output directory for the manifests, including Secrets. Defaults to C(kubernetes) in C(cluster_secrets_dir).
        type: str
        default: ""
      kubernetes_namespace:
        description: Kubernetes namespace. Defaults to C(cluster_name).
        type: str
        default: ""
      kubernetes_domain:
        description: DNS domain of the Kubernetes cluster.
        type: str
        default: cluster.local
      kubernetes_release:
        description: Debian release of the hosts. Determines the PostgreSQL major version and image.
        type: str
        choices: [bookworm, trixie, forky]
        default: trixie
      kubernetes_image:
        description: Image containing this collection, used by the Valkey jobs. Required if the inventory includes Valkey.
        type: str
        default: ""
      kubernetes_postgresql_image:
        description: PostgreSQL image. Defaults to the CloudNativePG image catalog for C(kubernetes_release).
        type: str
        default: ""
      kubernetes_valkey_image:
        description: Valkey image. Defaults to the C(valkey/valkey) version that corresponds to the Debian release.
        type: str
        default: ""
      kubernetes_storage_class:
        description: Storage class for all volumes. If not set, the default storage class is used.
        type: str
        default: ""
      kubernetes_spread:
        description: Pod anti-affinity type used to spread the PostgreSQL and Valkey pods across Kubernetes nodes.
        type: str
        choices: [required, preferred]
        default: required
      kubernetes_postgresql_storage:
        description: Volume size for each PostgreSQL instance.
        type: str
        default: 100Gi
      kubernetes_postgresql_memory:
        description: Memory for each PostgreSQL instance. PostgreSQL settings are derived from this value.
        type: str
        default: 4Gi
      kubernetes_postgresql_cpu:
        description: CPU request for each PostgreSQL instance.
        type: str
        default: "2"
      kubernetes_valkey_storage:
        description: Volume size for each Valkey pod. It can grow later if the storage class allows that.
        type: str
        default: 10Gi
      kubernetes_valkey_backup_schedule:
        description: Schedule of the Valkey backups, as a five-field cron expression. An empty string disables them.
        type: str
        default: 0 3 * * *
      kubernetes_valkey_backup_count:
        description: Number of Valkey backups to keep.
        type: int
        default: 7
      kubernetes_valkey_backup_storage:
        description: Volume size for the Valkey backups.
        type: str
        default: 50Gi
      kubernetes_valkey_memory:
        description: Memory for each Valkey pod. Up to 60% is used for data.
        type: str
        default: 2Gi
      kubernetes_valkey_cpu:
        description: CPU request for each Valkey pod.
        type: str
        default: "1"
      kubernetes_bootstrap:
        description: >-
          Bootstrap method. PostgreSQL can start empty, import one database from a dump, or replicate from the existing cluster until promotion.
        type: str
        choices: [new, import, replica]
        default: new
      kubernetes_promoted:
        description: Whether to promote the replica cluster so that it accepts writes.
        type: bool
        default: false
      kubernetes_backup_repository:
        description: >-
          Name of the C(pgbackrest_repositories) entry whose object store is used for backups. Defaults to the first suitable entry. Set to C(none) to
          disable backups.
        type: str
        default: ""
      kubernetes_backup_schedule:
        description: Base backup schedule, as a six-field cron expression starting with seconds.
        type: str
        default: 0 30 2 * * *
      kubernetes_backup_retention:
        description: Backup retention period, such as C(30d). Ignored if the repository defines a retention period in days.
        type: str
        default: 30d
      kubernetes_pod_monitor:
        description: Whether CloudNativePG creates a PodMonitor. Requires the Prometheus Operator.
        type: bool
        default: false
validation: {written_prefixes: [""], secret_store: controller}
