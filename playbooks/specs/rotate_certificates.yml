---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rotate the server certificates
    description:
      - Replaces the certificates without dropping connections. After an interruption, rerun the same step.
    options:
      rotate_certificates_ca:
        description: CA rotation step to run. If empty, the certificates are renewed without replacing the CA.
        type: str
        choices: ["", begin, switch, finish]
        default: ""
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], requires: [etcd quorum]}
validation: {written_prefixes: [""], identity_checks: [same_peers, deployed_vip]}
advice: Run check.yml to verify the cluster's health.
