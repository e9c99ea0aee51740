---
major_changes:
  - kubernetes - new playbook that writes the tier as manifests for Kubernetes, CloudNativePG 1.30 and a StatefulSet of Valkey, out of the same inventory.
  - kubernetes_manifests - new module that does this, validated against the schemas and not run on a cluster yet.
  - valkey_meet - new module that joins the servers of a Valkey cluster again after all of them came back with other addresses.
minor_changes:
  - valkey modules - ``server_name`` is the name that certificates are checked for where the address is not in them.
