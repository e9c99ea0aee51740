---
# SPDX-License-Identifier: Apache-2.0
# All hooks are local, so they use the same tools as `make lint` and work offline.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: .venv/bin/ruff check --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: .venv/bin/ruff format --check --force-exclude
        language: system
        types: [python]
      - id: shellcheck
        name: shellcheck
        entry: shellcheck --severity=warning --external-sources --source-path=SCRIPTDIR
        language: system
        types: [shell]
      - id: ansible-lint
        name: ansible-lint
        entry: .venv/bin/ansible-lint --profile production --offline
        language: system
        pass_filenames: false
        files: \.ya?ml$
      - id: antsibull-changelog
        name: changelog fragments
        entry: .venv/bin/antsibull-changelog lint
        language: system
        pass_filenames: false
        files: ^changelogs/
      - id: unit
        name: unit tests
        entry: .venv/bin/python -m pytest --quiet tests/unit
        language: system
        pass_filenames: false
        files: ^(plugins|roles|tests/unit)/
