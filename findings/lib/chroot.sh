# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Runs PostgreSQL 17 (trixie) in a temporary root directory, $system, without installing it. Requires root.
# Source this file, call unpack_system [PACKAGE...], and then pass a Bash script to run_as_postgres on standard input.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
work=$(mktemp -d /var/tmp/finding-XXXXXX)
trap 'rm -rf "$work"' EXIT

unpack_system() {
  system=$(XDG_CACHE_HOME=$work "$here/tools/fetch-servers" trixie postgresql-17 bash dash coreutils grep "$@")
  mkdir -p "$system/dev"
  for name in bin lib lib64; do [[ -e $system/$name ]] || ln -s "usr/$name" "$system/$name"; done
  install --directory --owner=65534 "$system/home/postgres"
  echo 'postgres:x:65534:65534::/home/postgres:/bin/sh' > "$system/etc/passwd"
  [[ -e $system/dev/null ]] || mknod --mode=0666 "$system/dev/null" c 1 3
}

run_as_postgres() { chroot --userspec=65534:65534 "$system" /usr/bin/env --ignore-environment /usr/bin/bash -euo pipefail; }
