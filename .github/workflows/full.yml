---
# SPDX-License-Identifier: Apache-2.0
# `make e2e-full`, with one job for each marker.
name: Full suite
"on":
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    name: List the markers
    runs-on: ubuntu-24.04
    outputs:
      markers: ${{ steps.list.outputs.markers }}
    steps:
      - uses: actions/checkout@v4
      - run: make bootstrap
      - id: list
        shell: bash
        run: |
          .venv/bin/python -m pytest --tier=e2e-full --collect-only --quiet tests/e2e tests/module |
            sed --quiet --regexp-extended 's|^tests/e2e/test_(\w+)\.py::.*|\1 and not module|p; s|^tests/module/.*::.*|module|p' |
            jq --raw-input --null-input --raw-output '"markers=\([inputs] | unique)"' >> "$GITHUB_OUTPUT"
  run:
    name: ${{ matrix.select }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The lab requires Debian and starts its own Docker daemon.
    container:
      image: debian:trixie
      options: --privileged --init --volume /var/lib/docker
    strategy:
      fail-fast: false
      matrix:
        select: ${{ fromJSON(needs.list.outputs.markers) }}
    steps:
      - run: apt-get update && apt-get install --yes python3 git make
      - uses: actions/checkout@v4
        with:
          # The upgrade tests install an earlier commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: make e2e-full SINCE=HEAD SELECT='${{ matrix.select }}'
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: results-${{ strategy.job-index }}
          path: |
            tests/RESULTS.md
            .cache/artifacts
          include-hidden-files: true
