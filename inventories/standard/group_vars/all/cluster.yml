---
# SPDX-License-Identifier: Apache-2.0
# SSH user for Ansible. It needs root privileges, either directly or through sudo.
ansible_user: admin
ansible_become: true
# Pipelining reduces round trips from three to one per task. It requires sudo without requiretty, which is the Debian default.
ansible_pipelining: true

# Used as the Patroni scope, in paths, and as the confirmation for destroy.yml. It cannot be changed later.
cluster_name: orders

# Virtual IP for applications. keepalived assigns it to a healthy balancer. Leave it empty to disable it.
cluster_vip: 192.0.2.40
cluster_vip_prefix: 24

# Failure detection profile: fast (local networks), standard, or patient (networks with occasional stalls).
patroni_timing: fast

# Private directory on the controller for generated secrets and the internal CA, ignored by Git. To provide your own secrets,
# set variables such as cluster_postgresql_superuser_password in a file encrypted with ansible-vault.
cluster_secrets_dir: "{{ inventory_dir }}/.secrets"
