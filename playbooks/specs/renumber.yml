---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Change the IP addresses of the cluster hosts
    description:
      - Reconfigures the cluster after cluster_address has changed for one or more hosts.
      - The hosts must already have their new addresses.
      - Rerun the playbook to resume after an interruption.
    options: {}
includes: [site]
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [all]}
# The hosts may still answer on their previous addresses.
validation: {identity_checks: []}
advice: Run check.yml to verify the cluster's health.
