# SPDX-License-Identifier: Apache-2.0
namespace: holdfast
name: persistence
version: 0.2.0
readme: README.md
authors:
  - The holdfast.persistence authors
description: >-
  PostgreSQL under Patroni and etcd, PgBouncer and HAProxy in front, a Valkey cluster beside it,
  on plain Debian hosts.
license_file: LICENSE
tags: [postgresql, patroni, etcd, pgbouncer, haproxy, valkey, cluster, database, infrastructure]
dependencies:
  community.postgresql: ">=4.0.0"
# The project has no public repository yet. ansible-lint requires the key.
repository: ""
# The tarball carries what its users need. Left out: hidden files (an inventory's secrets are among them), and what only a checkout uses.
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
  - molecule
  - pyproject.toml
  - requirements-dev.txt
  - tests
  - tools
