# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Shared helper functions. Source this file instead of running it.
set -euo pipefail

# Messages go to stderr so that callers can capture results from stdout.
say() { printf '\033[1m==> %s\033[0m\n' "$*" >&2; }
die() { printf 'error: %s\n' "$*" >&2; exit 1; }

cache_dir() { printf '%s/holdfast' "${XDG_CACHE_HOME:-$HOME/.cache}"; }

# install_packages COMMAND-OR-PATH=PACKAGE ...: install the Debian packages whose command or file is missing.
# Concurrent calls are serialized, and each rechecks for missing packages after acquiring the lock.
install_packages() {
  local lock missing
  missing=$(_missing_packages "$@")
  [ -n "$missing" ] || return 0
  [ -e /etc/debian_version ] || die "Automatic installation requires Debian. Install these packages manually: $missing."
  [ "$(id -u)" -eq 0 ] || die "Required packages are missing. Run 'apt-get install $missing' as root, then try again."
  # Use a system-wide lock, because callers may have different cache directories.
  exec {lock}</var/lib/dpkg
  flock "$lock"
  read -r -a missing <<<"$(_missing_packages "$@")"
  if [ "${#missing[@]}" -gt 0 ]; then
    say "installing ${missing[*]}"
    # Services started during installation must not inherit the lock.
    apt-get update -qq {lock}>&-
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends -o DPkg::Lock::Timeout=300 "${missing[@]}" \
      >/dev/null {lock}>&-
  fi
  exec {lock}>&-
}

_missing_packages() {
  local pair missing=()
  for pair in "$@"; do
    command -v "${pair%%=*}" >/dev/null || [ -e "${pair%%=*}" ] || missing+=("${pair#*=}")
  done
  echo "${missing[*]}"
}

# debian_sources SUITE: print the apt sources for a release, using the locally configured mirrors. Skip unavailable suites.
debian_sources() {
  local main security area
  main=$(archive debian) security=$(archive debian-security)
  for area in "$main $1" "$main $1-updates" "$main $1-backports" "$security $1-security"; do
    if _has_release "$area"; then
      echo "deb $area main"
    elif [ $? -ne 4 ]; then
      die "Cannot reach the package archive $area."
    fi
  done
}

# archive NAME: print the configured apt mirror for debian or debian-security. Defaults to deb.debian.org.
archive() {
  local uri
  # shellcheck disable=SC2016 # expanded by apt
  uri=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep --max-count=1 --extended-regexp "/$1/?\$") ||
    uri=http://deb.debian.org/$1
  printf '%s' "${uri%/}"
}

# _has_release "URI SUITE": check whether the archive provides a suite. Returns 4 on HTTP 404.
_has_release() {
  python3 - "${1% *}/dists/${1#* }/InRelease" <<'PY'
import sys, urllib.error, urllib.request
try:
    urllib.request.urlopen(urllib.request.Request(sys.argv[1], method="HEAD"), timeout=20)
except urllib.error.HTTPError as error:
    sys.exit(4 if error.code == 404 else f"{sys.argv[1]}: {error}")
PY
}
