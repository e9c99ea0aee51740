# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Group a cluster's manifests by output file. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from ...module_utils.errors import OperationError
from . import postgresql, valkey
from .deployment import LABEL, KubernetesTarget, Manifest, build_manifest, build_secret

# Possible output files. Secrets must be applied before the engines.
FILES = ("namespace.yml", "secrets.yml", "postgresql.yml", "valkey-volumes.yml", "valkey.yml")
SECRETS = "secrets.yml"


def render_manifest_files(
    deployment: KubernetesTarget, certificates: Mapping[str, Mapping[str, str]]
) -> dict[str, list[Manifest]]:
    """Return manifests by file name, in the order they must be applied.

    `certificates` provides ca.crt, tls.crt and tls.key under `valkey` and `machines`, as needed. Raises OperationError.
    """
    for what, name in (("cluster_name", deployment.name), ("kubernetes_namespace", deployment.namespace)):
        if not LABEL.match(name):
            raise OperationError(
                f"{what} is {name!r}. Expected up to 40 lowercase letters, digits and hyphens, starting with a letter."
            )
    if deployment.postgresql is None and deployment.valkey is None:
        raise OperationError("The postgresql and valkey groups are both empty, so there is nothing to render.")
    cache = valkey.build_manifests(deployment)
    # The volumes have their own file, so that deleting the other resources keeps the data.
    claims = [item for item in cache if item["kind"] == "PersistentVolumeClaim"]
    parts = {"postgresql.yml": postgresql.build_manifests(deployment), "valkey-volumes.yml": claims}
    parts["valkey.yml"] = [item for item in cache if item not in claims]
    namespace = build_manifest("v1", "Namespace", deployment, deployment.namespace)
    del namespace["metadata"]["namespace"]
    secrets = [item for part in parts.values() for item in part if item["kind"] == "Secret"]
    secrets += [
        build_secret(deployment, f"{deployment.name}-{name}-tls", content, "kubernetes.io/tls")
        for name, content in certificates.items()
    ]
    rest = {name: [item for item in part if item["kind"] != "Secret"] for name, part in parts.items()}
    return {name: part for name, part in {"namespace.yml": [namespace], SECRETS: secrets, **rest}.items() if part}
