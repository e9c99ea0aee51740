# SPDX-License-Identifier: Apache-2.0
namespace: holdfast
name: persistence
version: 0.4.0
readme: README.md
authors:
  - The holdfast.persistence authors
description: >-
  Highly available PostgreSQL (Patroni, etcd, PgBouncer, HAProxy) and Valkey clusters
  on bare metal and VMs, with one backup system for both.
license_file: LICENSE
tags: [postgresql, patroni, etcd, pgbouncer, haproxy, valkey, cluster, database, infrastructure]
dependencies: {}
# A reserved domain (RFC 2606), because Galaxy requires a URL and the project has no public repository yet.
repository: https://example.org/holdfast/persistence
# Exclude development files and hidden files, which include inventory secrets.
build_ignore:
  - ".*"
  - "*/.*"
  - "*__pycache__"
  - "*.tar.gz"
  - Makefile
  - ansible.cfg
  - changelogs/fragments
  - findings
  - inventories/lab
  - mkdocs.yml
  - molecule
  - pyproject.toml
  - requirements-dev.txt
  - tests
  - tools
