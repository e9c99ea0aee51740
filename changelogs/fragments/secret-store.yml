---
# SPDX-License-Identifier: Apache-2.0
breaking_changes:
  - Generated secrets and keys are kept in an Ansible Vault file on the hosts and with the backups, so every playbook needs its passphrase.
    The first run imports and deletes the files in ``cluster_secrets_dir``.
  - tls role - certificates are valid for as long as their CA by default, and new CAs for 50 years. ``site.yml`` reissues shorter ones.
removed_features:
  - recovery_kit.yml, the ``recovery_kit_current`` rule and ``HOLDFAST_CA_PASSPHRASE`` - the secret store replaces them.
minor_changes:
  - secrets.yml - new playbook that changes the passphrase, and exports and imports secrets.
  - disaster_recovery.yml - applications keep their passwords and certificates, even if the controller is lost.
  - site.yml - a password that changes in the inventory or in a lookup is applied as a rotation.
  - status.yml - show the last five runs that changed the cluster, which are logged in the hosts' journals.
  - check.yml - add the ``secret_store_copy`` rule. Preflight warns about a CA that expires within five years.
  - Add an ``ansible-builder`` definition, and a guide to AWX and CI pipelines.
