---
# SPDX-License-Identifier: Apache-2.0
# No rule is skipped; a finding is mended, not listed here.
profile: production
offline: true
exclude_paths:
  - .cache/
  - .link/
  - .venv/
  # Third-party files, kept as published.
  - tests/data/kubernetes/
