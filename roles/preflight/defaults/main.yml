---
# SPDX-License-Identifier: Apache-2.0
# Exceptions and thresholds for the preflight rules.
preflight_skip_rules: []
preflight_extra_groups: []
preflight_extra_variables: []
preflight_free_mib: 2048

# Whether to also return validation findings as structured data.
preflight_details: false
