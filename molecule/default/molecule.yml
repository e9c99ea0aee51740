---
# SPDX-License-Identifier: Apache-2.0
# Deploys inventories/lab on systemd containers. `make lab` also uses this scenario.
driver:
  name: docker
platforms:
  # Must match inventories/lab. Container names are prefixed with HOLDFAST_LAB (default: holdfast).
  - name: node1
  - name: node2
  - name: node3
  - name: backup1
provisioner:
  name: ansible
  inventory:
    links:
      hosts: ../../inventories/lab
      group_vars: ../../inventories/lab/group_vars
  env:
    ANSIBLE_CONFIG: ${MOLECULE_PROJECT_DIRECTORY}/ansible.cfg
    ANSIBLE_COLLECTIONS_PATH: ${MOLECULE_PROJECT_DIRECTORY}/.link
  playbooks:
    create: create.yml
    converge: converge.yml
    destroy: destroy.yml
verifier:
  name: testinfra
  directory: tests
scenario:
  create_sequence: [create]
  converge_sequence: [create, converge]
  destroy_sequence: [destroy]
  test_sequence: [destroy, create, converge, idempotence, verify, destroy]
