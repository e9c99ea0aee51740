---
# SPDX-License-Identifier: Apache-2.0
# Fix violations instead of skipping rules.
profile: production
offline: true
exclude_paths:
  - .cache/
  - .link/
  - .venv/
  # Third-party files, kept as published.
  - tests/data/kubernetes/
