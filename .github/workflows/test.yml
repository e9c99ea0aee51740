---
# SPDX-License-Identifier: Apache-2.0
# Runs the two commands in .ci/run as separate jobs, and Molecule on the other platforms.
name: Test
"on":
  push:
  pull_request:
permissions:
  contents: read
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The lab requires Debian and starts its own Docker daemon.
    container:
      image: debian:trixie
      options: --privileged --init --volume /var/lib/docker
    strategy:
      fail-fast: false
      matrix:
        target: [test, e2e]
    steps:
      - run: apt-get update && apt-get install --yes python3 git make
      - uses: actions/checkout@v4
        with:
          # The history decides which tests run first.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: make ${{ matrix.target }} ${{ matrix.target == 'e2e' && 'MINUTES=45' || '' }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: artifacts-${{ matrix.target }}
          path: .cache/artifacts
          include-hidden-files: true
  platforms:
    name: Molecule on ${{ matrix.suite }}, ${{ matrix.source || 'distribution' }}, ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    container:
      image: debian:trixie
      options: --privileged --init --volume /var/lib/docker
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04, suite: noble, ubuntu: "http://archive.ubuntu.com/ubuntu"}
          - {runner: ubuntu-24.04, suite: resolute, ubuntu: "http://archive.ubuntu.com/ubuntu"}
          - {runner: ubuntu-24.04, suite: noble, ubuntu: "http://archive.ubuntu.com/ubuntu", source: pgdg, postgresql: "18"}
          - {runner: ubuntu-24.04, suite: trixie, source: pgdg, postgresql: "16"}
          - {runner: ubuntu-24.04, suite: trixie, source: pgdg, postgresql: "18"}
          - {runner: ubuntu-24.04-arm, suite: trixie}
    env:
      HOLDFAST_SUITE: ${{ matrix.suite }}
      HOLDFAST_UBUNTU_MIRROR: ${{ matrix.ubuntu }}
      HOLDFAST_PACKAGE_SOURCE: ${{ matrix.source }}
      HOLDFAST_POSTGRESQL: ${{ matrix.postgresql }}
    steps:
      - run: apt-get update && apt-get install --yes python3 git make ubuntu-keyring
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - run: make bootstrap && tools/start-docker && tools/molecule
