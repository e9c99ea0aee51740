#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# The json callback of ansible.posix 2.1.0 (ansible 12.3.0, ansible-core 2.19.14) loses a result if a play names its strategy as
# ansible.builtin.linear instead of linear. A skipped meta task then overwrites the result that was recorded last, so the report
# shows a changed task as skipped, while its statistics still count the change. Ansible warns that the callback has failed.
set -euo pipefail

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
: > ansible.cfg
python3 -m venv venv
venv/bin/pip install --quiet --no-compile --disable-pip-version-check ansible-core==2.19.14 ansible==12.3.0
cat > summarize.py <<'PYTHON'
import json, sys

report = json.load(sys.stdin)
result = report["plays"][0]["tasks"][0]["hosts"]["localhost"]
print(f"{result['action']}, changed={result.get('changed', False)}, {report['stats']['localhost']['changed']} change counted")
PYTHON

observe() { # STRATEGY: print what the report says about the first task
  cat > play.yml <<YAML
- hosts: localhost
  gather_facts: false
  strategy: $1
  tasks:
    - {debug: {msg: first}, changed_when: true}
    - {meta: end_host, when: false}
YAML
  ANSIBLE_CONFIG=ansible.cfg ANSIBLE_STDOUT_CALLBACK=ansible.posix.json ANSIBLE_DEPRECATION_WARNINGS=false \
    venv/bin/ansible-playbook --inventory localhost, --connection local play.yml | venv/bin/python summarize.py
}

short=$(observe linear) qualified=$(observe ansible.builtin.linear)
printf 'linear: %s\nansible.builtin.linear: %s\n' "$short" "$qualified"
[ "$short" = 'debug, changed=True, 1 change counted' ]
[ "$qualified" = 'meta, changed=False, 1 change counted' ]
