# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Generate a Valkey StatefulSet that tolerates pod IP changes. No I/O."""

from __future__ import annotations

import hashlib
import json
from typing import Any

from ...module_utils.errors import OperationError
from ...module_utils.valkey.host.config import render_setting
from ..model.cluster import include_if
from ..model.valkey import SLOT_IMPORT_RULES
from .deployment import KubernetesTarget, Manifest, ValkeySpec, build_manifest, build_secret, parse_mebibytes

PORT = 6379
BUS = 16379
# The UID used by the valkey/valkey image.
USER = 999
CONFIG, TLS, DATA = "/etc/valkey", "/etc/valkey-tls", "/data"
JOBS, BACKUPS = "/etc/holdfast", "/backups"
# A StatefulSet's claim template cannot be changed, so it keeps the default of release 0.3. The claims themselves have the real size.
TEMPLATE_STORAGE = "10Gi"


def build_manifests(deployment: KubernetesTarget) -> list[Manifest]:
    """Return all Valkey manifests except the TLS Secret. Raises OperationError."""
    valkey = deployment.valkey
    if valkey is None:
        return []
    _validate_valkey_spec(deployment, valkey)
    name = deployment.valkey_service
    labels = {"app.kubernetes.io/name": "valkey", "app.kubernetes.io/instance": name}
    ports = [{"name": label, "port": port, "targetPort": port} for label, port in (("valkey", PORT), ("bus", BUS))]
    headless = {"clusterIP": "None", "publishNotReadyAddresses": True, "selector": labels, "ports": ports}
    files = {
        "valkey.conf": render_config(deployment, valkey),
        "users.acl": render_acl(valkey),
        "admin-password": valkey.admin_password,
    }
    budget = {"maxUnavailable": 1, "selector": {"matchLabels": labels}}
    digest = _compute_digest(files)
    playbooks, form = render_job_playbooks(deployment, valkey), _build_job_spec(deployment, "form.yml")
    # The name of a CronJob has at most 52 characters, which `-backup` could exceed.
    backup = build_manifest("batch/v1", "CronJob", deployment, f"{name}-save", spec=_build_backup_cron_job(deployment))
    # A Job cannot be changed either, so each version gets its own name. Once it has been deleted, the next apply runs it again.
    version = _compute_digest([form, playbooks["form.yml"]])[:8]
    return [
        build_secret(deployment, name, files),
        *_build_volume_claims(deployment, valkey),
        build_manifest("v1", "Service", deployment, name, spec=headless),
        build_manifest("v1", "Service", deployment, f"{name}-clients", spec={"selector": labels, "ports": ports[:1]}),
        build_manifest("policy/v1", "PodDisruptionBudget", deployment, name, spec=budget),
        build_manifest(
            "apps/v1", "StatefulSet", deployment, name, spec=_build_stateful_set(deployment, valkey, labels, digest)
        ),
        build_manifest("v1", "ConfigMap", deployment, f"{name}-jobs", data=playbooks),
        build_manifest(
            "batch/v1", "Job", deployment, f"{name}-form-{version}", spec={**form, "ttlSecondsAfterFinished": 3600}
        ),
        build_manifest("batch/v1", "CronJob", deployment, f"{name}-meet", spec=_build_reconnect_cron_job(deployment)),
        *include_if(deployment.options["kubernetes_valkey_backup_schedule"], backup),
    ]


def _compute_digest(content: object) -> str:
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()


def _build_claim_spec(deployment: KubernetesTarget, size: str) -> dict[str, Any]:
    claim: dict[str, Any] = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    storage_class = deployment.options["kubernetes_storage_class"]
    return {**claim, "storageClassName": storage_class} if storage_class else claim


def _build_volume_claims(deployment: KubernetesTarget, valkey: ValkeySpec) -> list[Manifest]:
    """Return the claims of the backups and of the pods. A StatefulSet uses an existing claim that has the name it would choose."""
    name, options = deployment.valkey_service, deployment.options
    variables = {f"data-{name}-{number}": "kubernetes_valkey_storage" for number in range(valkey.instances)}
    if options["kubernetes_valkey_backup_schedule"]:
        variables[f"{name}-backups"] = "kubernetes_valkey_backup_storage"
    for variable in variables.values():
        parse_mebibytes(variable, options[variable])
    return [
        build_manifest(
            "v1", "PersistentVolumeClaim", deployment, claim, spec=_build_claim_spec(deployment, options[variable])
        )
        for claim, variable in variables.items()
    ]


def render_job_playbooks(deployment: KubernetesTarget, valkey: ValkeySpec) -> dict[str, str]:
    """Return the playbooks that create the cluster and add pods to it, reconnect pods with new addresses, and back up."""
    service = deployment.valkey_service
    pods = [f"{service}-{number}" for number in range(valkey.instances)]
    arguments: dict[str, Any] = {
        "username": "admin",
        "password": "{{ lookup('ansible.builtin.file', '" + CONFIG + "/admin-password') }}",
        "tls": True,
        "ca_cert": f"{TLS}/ca.crt",
        "client_cert": f"{TLS}/tls.crt",
        "client_key": f"{TLS}/tls.key",
        "server_name": service,
        # Unlike their addresses, the DNS names of the pods are stable.
        "nodes": [
            {"address": f"{pod}.{service}.{deployment.service_domain}", "port": PORT, "host": pod} for pod in pods
        ],
    }
    meet = ("Reconnect the nodes", "valkey_meet", arguments)
    form = ("Form the cluster", "valkey_cluster", {**arguments, "replicas": valkey.settings.valkey_replicas})
    seeds = [f"{node['address']}:{PORT}" for node in arguments["nodes"]]
    kept = deployment.options["kubernetes_valkey_backup_count"]
    backup = (
        "Back up the cluster",
        "valkey_backup",
        {**arguments, "nodes": seeds, "cluster": deployment.name, "backup_dir": BACKUPS},
    )
    # Labels sort by time. The module has just removed any incomplete backup.
    find = {
        "name": "List the backups",
        "ansible.builtin.find": {"paths": f"{BACKUPS}/valkey", "patterns": "manifest.json", "recurse": True},
        "register": "manifests",
    }
    prune = {
        "name": "Delete the oldest backups",
        "ansible.builtin.file": {"path": "{{ item | dirname }}", "state": "absent"},
        "loop": f"{{{{ (manifests.files | map(attribute='path') | sort)[:-{kept}] }}}}",
    }
    return {
        "backup.yml": _render_playbook("Back up the cluster", [backup], find, prune),
        "form.yml": _render_playbook("Form the cluster", [meet, form]),
        "meet.yml": _render_playbook("Reconnect pods after an IP change", [meet]),
    }


def render_config(deployment: KubernetesTarget, valkey: ValkeySpec) -> str:
    """Return valkey.conf. Values that vary between pods or restarts are passed on the command line."""
    memory = parse_mebibytes("kubernetes_valkey_memory", deployment.options["kubernetes_valkey_memory"]) * 6 // 10
    newer = tuple(int(part) for part in valkey.version.split(".")[:2]) >= (9, 0)
    lines = {
        "bind": "* -::*",
        "port": "0",
        "tls-port": str(PORT),
        "tls-cert-file": f"{TLS}/tls.crt",
        "tls-key-file": f"{TLS}/tls.key",
        "tls-ca-cert-file": f"{TLS}/ca.crt",
        # Clients authenticate by password. The client CA is excluded because the cluster bus uses the same CA bundle.
        "tls-auth-clients": "optional",
        "tls-replication": "yes",
        "tls-cluster": "yes",
        "tls-protocols": '"TLSv1.2 TLSv1.3"',
        "aclfile": f"{CONFIG}/users.acl",
        "primaryuser": "replication",
        "dir": DATA,
        "maxmemory": f"{memory}mb",
        "maxmemory-policy": valkey.settings.valkey_maxmemory_policy,
        "save": " ".join(valkey.settings.valkey_save) or '""',
        "appendonly": "yes" if valkey.settings.valkey_appendonly else "no",
        "appendfsync": valkey.settings.valkey_appendfsync,
        "cluster-enabled": "yes",
        "cluster-config-file": "nodes.conf",
        "cluster-node-timeout": str(valkey.settings.valkey_node_timeout),
        # Certificates contain DNS names, so verification would fail after a redirect to an IP address.
        "cluster-preferred-endpoint-type": "hostname",
        "cluster-require-full-coverage": "yes" if valkey.settings.valkey_require_full_coverage else "no",
        "cluster-allow-replica-migration": "no",
        **({"shutdown-on-sigterm": "failover"} if newer else {}),
    }
    given = {"primaryauth": valkey.replication_password, **valkey.settings.valkey_settings}
    fixed = [f"{name} {value}" for name, value in lines.items() if name not in given]
    return "\n".join([*fixed, *(render_setting(*pair) for pair in given.items()), ""])


def render_acl(valkey: ValkeySpec) -> str:
    """Return the ACL file, with hashed passwords."""
    lines = [
        "user default off resetchannels -@all",
        f"user admin on {_hash_password(valkey.admin_password)} ~* &* +@all",
        f"user replication on {_hash_password(valkey.replication_password)} resetchannels -@all +psync +replconf +ping"
        + (f" {SLOT_IMPORT_RULES}" if not valkey.version.startswith("8.") else ""),
        # A dedicated user keeps passwords out of the probe definitions.
        "user probe on nopass resetchannels -@all +ping",
    ]
    for user in valkey.users:
        rules = " ".join((user.get("rules") or valkey.settings.valkey_user_rules).split())
        lines.append(f"user {user['name']} on {_hash_password(user['password'])} {rules}")
    return "\n".join([*lines, ""])


def _render_playbook(name: str, tasks: list[tuple[str, str, dict[str, Any]]], *final: dict[str, Any]) -> str:
    """Return a playbook as JSON, which is valid YAML. tasks call the collection's modules with retries, and `final` follows as is."""
    steps = [
        {
            "name": title,
            f"holdfast.persistence.{module}": arguments,
            "register": "done",
            "until": "done is succeeded",
            "retries": 30,
            "delay": 2,
        }
        for title, module, arguments in tasks
    ]
    play = {
        "name": name,
        "hosts": "localhost",
        "connection": "local",
        "gather_facts": False,
        "vars": {"ansible_python_interpreter": "{{ ansible_playbook_python }}"},
        "tasks": [*steps, *final],
    }
    return json.dumps([play], indent=2) + "\n"


def _hash_password(password: str) -> str:
    return "#" + hashlib.sha256(password.encode()).hexdigest()


def _validate_valkey_spec(deployment: KubernetesTarget, valkey: ValkeySpec) -> None:
    if not deployment.options["kubernetes_image"]:
        raise OperationError(
            "kubernetes_image is empty, but the Valkey cluster jobs need an image that contains this collection",
            "Build one with ansible-builder (see docs/kubernetes.md) and set kubernetes_image.",
        )
    if (count := deployment.options["kubernetes_valkey_backup_count"]) < 1:
        raise OperationError(f"kubernetes_valkey_backup_count is {count}. Expected at least 1")
    replicas = valkey.settings.valkey_replicas
    primaries = valkey.instances // (replicas + 1)
    if primaries < 3:
        raise OperationError(
            f"valkey_instances defines {valkey.instances} pods, resulting in {primaries} primaries with valkey_replicas={replicas}."
            " Failover requires at least three primaries",
            "Declare more instances.",
        )


def _build_ping_probe(seconds: int, failures: int) -> dict[str, Any]:
    command = [
        "valkey-cli",
        "-e",
        "--no-auth-warning",
        "--user",
        "probe",
        "--pass",
        "none",
        "--tls",
        "--cacert",
        f"{TLS}/ca.crt",
    ]
    command += ["--cert", f"{TLS}/tls.crt", "--key", f"{TLS}/tls.key", "-p", str(PORT), "PING"]
    return {"exec": {"command": command}, "periodSeconds": seconds, "timeoutSeconds": 5, "failureThreshold": failures}


def build_server_arguments(deployment: KubernetesTarget) -> list[str]:
    """Return the valkey-server arguments, which announce the pod's current IP and stable name at each start."""
    name = f"$(POD_NAME).{deployment.valkey_service}.{deployment.service_domain}"
    words = [f"{CONFIG}/valkey.conf", "--cluster-announce-ip", "$(POD_IP)", "--cluster-announce-hostname", name]
    return [*words, "--cluster-announce-human-nodename", "$(POD_NAME)"]


def _build_field_ref_env(name: str, path: str) -> dict[str, Any]:
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


def _list_volume_mounts() -> list[dict[str, Any]]:
    return [
        {"name": "config", "mountPath": CONFIG, "readOnly": True},
        {"name": "tls", "mountPath": TLS, "readOnly": True},
    ]


def _list_volumes(deployment: KubernetesTarget) -> list[dict[str, Any]]:
    name = deployment.valkey_service
    pairs = (("config", name), ("tls", f"{name}-tls"))
    return [{"name": volume, "secret": {"secretName": source, "defaultMode": 0o440}} for volume, source in pairs]


def _build_security_context(user: int) -> dict[str, Any]:
    return {
        "runAsNonRoot": True,
        "runAsUser": user,
        "runAsGroup": user,
        "fsGroup": user,
        "seccompProfile": {"type": "RuntimeDefault"},
    }


CONTAINER_SECURITY = {
    "allowPrivilegeEscalation": False,
    "readOnlyRootFilesystem": True,
    "capabilities": {"drop": ["ALL"]},
}


def _build_anti_affinity(deployment: KubernetesTarget, labels: dict[str, str]) -> dict[str, Any]:
    term = {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}
    if deployment.options["kubernetes_spread"] == "required":
        return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    weighted = {"weight": 100, "podAffinityTerm": term}
    return {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [weighted]}}


def _build_stateful_set(
    deployment: KubernetesTarget, valkey: ValkeySpec, labels: dict[str, str], digest: str
) -> dict[str, Any]:
    options = deployment.options
    memory = options["kubernetes_valkey_memory"]
    container = {
        "name": "valkey",
        "image": options["kubernetes_valkey_image"] or f"valkey/valkey:{valkey.version}",
        "command": ["valkey-server"],
        "args": build_server_arguments(deployment),
        "env": [_build_field_ref_env("POD_IP", "status.podIP"), _build_field_ref_env("POD_NAME", "metadata.name")],
        "ports": [{"name": "valkey", "containerPort": PORT}, {"name": "bus", "containerPort": BUS}],
        # PING returns a LOADING error while the dataset loads. The server is alive but not ready.
        "startupProbe": _build_ping_probe(5, 360),
        "readinessProbe": _build_ping_probe(5, 3),
        "livenessProbe": _build_ping_probe(10, 6),
        "resources": {
            "requests": {"cpu": options["kubernetes_valkey_cpu"], "memory": memory},
            "limits": {"memory": memory},
        },
        "securityContext": CONTAINER_SECURITY,
        "volumeMounts": [{"name": "data", "mountPath": DATA}, *_list_volume_mounts()],
    }
    zones = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway"}
    pod = {
        # Passwords and ACL rules are read only at startup.
        "metadata": {"labels": labels, "annotations": {"holdfast/config": digest}},
        "spec": {
            "terminationGracePeriodSeconds": 60,
            "automountServiceAccountToken": False,
            "securityContext": _build_security_context(USER),
            "affinity": _build_anti_affinity(deployment, labels),
            "topologySpreadConstraints": [{**zones, "labelSelector": {"matchLabels": labels}}],
            "containers": [container],
            "volumes": _list_volumes(deployment),
        },
    }
    return {
        "serviceName": deployment.valkey_service,
        "replicas": valkey.instances,
        "podManagementPolicy": "Parallel",
        "minReadySeconds": 30,
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
        "selector": {"matchLabels": labels},
        "template": pod,
        "volumeClaimTemplates": [
            {"metadata": {"name": "data"}, "spec": _build_claim_spec(deployment, TEMPLATE_STORAGE)}
        ],
    }


def _build_job_spec(deployment: KubernetesTarget, playbook: str) -> dict[str, Any]:
    environment = {"HOME": "/tmp", "ANSIBLE_HOME": "/tmp/.ansible", "ANSIBLE_LOCALHOST_WARNING": "false"}
    container = {
        "name": "ansible",
        "image": deployment.options["kubernetes_image"],
        "command": ["ansible-playbook", f"{JOBS}/{playbook}"],
        "env": [{"name": name, "value": value} for name, value in environment.items()],
        "securityContext": CONTAINER_SECURITY,
        "volumeMounts": [
            {"name": "jobs", "mountPath": JOBS, "readOnly": True},
            {"name": "tmp", "mountPath": "/tmp"},
            *_list_volume_mounts(),
        ],
    }
    pod = {
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "securityContext": _build_security_context(1000),
        "containers": [container],
        "volumes": [
            {"name": "jobs", "configMap": {"name": f"{deployment.valkey_service}-jobs"}},
            {"name": "tmp", "emptyDir": {}},
            *_list_volumes(deployment),
        ],
    }
    return {"backoffLimit": 10, "template": {"spec": pod}}


def _build_reconnect_cron_job(deployment: KubernetesTarget) -> dict[str, Any]:
    return {
        "schedule": "* * * * *",
        "concurrencyPolicy": "Forbid",
        "startingDeadlineSeconds": 60,
        "successfulJobsHistoryLimit": 1,
        "failedJobsHistoryLimit": 3,
        "jobTemplate": {
            "spec": {**_build_job_spec(deployment, "meet.yml"), "backoffLimit": 0, "activeDeadlineSeconds": 300}
        },
    }


def _build_backup_cron_job(deployment: KubernetesTarget) -> dict[str, Any]:
    job = _build_job_spec(deployment, "backup.yml")
    pod, claim = job["template"]["spec"], {"claimName": f"{deployment.valkey_service}-backups"}
    pod["volumes"] += [{"name": "backups", "persistentVolumeClaim": claim}, {"name": "locks", "emptyDir": {}}]
    pod["containers"][0]["volumeMounts"] += [
        {"name": "backups", "mountPath": BACKUPS},
        {"name": "locks", "mountPath": "/run/holdfast"},
    ]
    schedule = deployment.options["kubernetes_valkey_backup_schedule"]
    return {"schedule": schedule, "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": {**job, "backoffLimit": 2}}}
