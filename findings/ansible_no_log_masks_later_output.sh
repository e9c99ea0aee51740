#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# ansible-core 2.22.0 strips the value of a module's no_log option and masks it in the output of every later task, even inside other
# words. 2.19.14 masks it only in that module's result. Passing a one-line file in such an option therefore masks that line
# everywhere. With the ansible.posix.json callback, a masked `{}` makes the report invalid JSON.
# Requires Python 3.13 or later; set PYTHON if that is not python3.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
: > ansible.cfg
mkdir library
cat > library/keep.py <<'PYTHON'
from ansible.module_utils.basic import AnsibleModule

AnsibleModule({"content": {"no_log": True}}).exit_json()
PYTHON
cat > play.yml <<'YAML'
- hosts: localhost
  gather_facts: false
  tasks:
    - keep: {content: "lab\n"}
    - keep: {content: "{}\n"}
    - debug: {msg: cluster lab is available}
YAML

observe() { # CORE PACKAGE: print the message, and whether the report is valid
  "${PYTHON:-python3}" -m venv "$1"
  "$1/bin/pip" install --quiet --no-compile --disable-pip-version-check "ansible-core==$1" "ansible==$2"
  ANSIBLE_CONFIG=ansible.cfg ANSIBLE_STDOUT_CALLBACK=ansible.posix.json "$1/bin/ansible-playbook" --inventory localhost, \
    --connection local --extra-vars "ansible_python_interpreter=$directory/$1/bin/python" play.yml > report
  valid=$("$1/bin/python" -m json.tool report > /dev/null 2>&1 && echo valid || echo invalid)
  echo "$(grep --only-matching 'cluster [^"]*' report), $valid JSON"
}

old=$(observe 2.19.14 12.3.0) new=$(observe 2.22.0 15.0.0)
printf '2.19.14: %s\n2.22.0: %s\n' "$old" "$new"
[ "$old" = 'cluster lab is available, valid JSON' ]
[ "$new" = 'cluster $REDACTED$ is avai$REDACTED$le, invalid JSON' ]
