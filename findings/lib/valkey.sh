# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Runs Valkey servers from Debian packages unpacked into a temporary directory, and stops them on exit. Source this file.
set -euo pipefail

folder=$(mktemp -d)
servers=()
finish() {
  [ ${#servers[@]} -eq 0 ] || kill "${servers[@]}" 2> /dev/null || true
  wait
  rm -rf "$folder"
}
trap finish EXIT

# unpack SUITE VERSION [PACKAGE...]: unpack the server, the client and any additional packages.
unpack() {
  fetch "$1" "valkey-server=$2" "valkey-tools=$2" "${@:3}"
  program "$1" valkey-server --version
}

# fetch SUITE PACKAGE...: download packages and their dependencies, including libc, from the configured Debian mirror.
fetch() {
  local apt=$folder/$1.apt root=$folder/$1 archive package
  mkdir -p "$apt"/lists/partial "$apt"/archives/partial "$root"
  : > "$apt/status"
  # shellcheck disable=SC2016 # expanded by apt
  archive=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep --max-count=1 --extended-regexp '/debian/?$')
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive $1 main" > "$apt/sources.list"
  _apt "$apt" update
  _apt "$apt" --yes --download-only install "${@:2}" > /dev/null
  for package in "$apt"/archives/*.deb; do
    dpkg-deb --extract "$package" "$root"
  done
}

_apt() { # DIRECTORY ARGUMENTS
  apt-get -qq --option Dir::Etc::SourceList="$1/sources.list" --option Dir::Etc::SourceParts=/dev/null \
    --option Dir::Etc::PreferencesParts=/dev/null --option Dir::State::Lists="$1/lists" --option Dir::State::Status="$1/status" \
    --option Dir::Cache="$1" --option APT::Sandbox::User=root --option APT::Install-Recommends=false "${@:2}"
}

# program SUITE NAME ARGUMENTS: run a binary from the suite.
program() { (_become "$@"); }

_become() { # use the suite's loader and libraries instead of the system's
  local root=$folder/$1 libraries loader
  libraries=$(dirname "$(find "$root" -name libc.so.6 -print -quit)")
  loader=$(find "$root" -name 'ld-linux*.so.*' -type f -print -quit)
  exec "$loader" --library-path "$libraries:$root/usr/lib" "$root/usr/bin/$2" "${@:3}"
}

# serve SUITE PORT OPTIONS: start a server on loopback and wait until it responds. It logs to $folder/PORT/log.
serve() {
  mkdir -p "$folder/$2"
  _become "$1" valkey-server --port "$2" --bind 127.0.0.1 --dir "$folder/$2" --save '' "${@:3}" > "$folder/$2/log" &
  servers+=($!)
  until [ "$(program "$1" valkey-cli -p "$2" PING 2> /dev/null)" = PONG ]; do kill -0 "${servers[@]}"; done
}

# sentinel SUITE PORT PRIMARY_PORT: start a Sentinel that monitors `m` with a quorum of 1 and a 2 s timeout. It logs to $folder/PORT.log.
sentinel() {
  printf '%s\n' "port $2" 'bind 127.0.0.1' "sentinel monitor m 127.0.0.1 $3 1" 'sentinel down-after-milliseconds m 2000' > "$folder/$2.conf"
  _become "$1" valkey-server "$folder/$2.conf" --sentinel > "$folder/$2.log" &
  servers+=($!)
}

# logged PORT TEXT [COUNT]: wait up to a minute for TEXT to appear COUNT times in a Sentinel's log.
logged() {
  local deadline=$((SECONDS + 60))
  until [ "$(grep --count --no-messages --fixed-strings -- "$2" "$folder/$1.log")" -ge "${3:-1}" ] 2> /dev/null; do
    [ $SECONDS -lt $deadline ] || { echo "Sentinel did not log $2" >&2; exit 1; }
    sleep 0.1
  done
}
