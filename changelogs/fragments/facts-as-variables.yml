---
# SPDX-License-Identifier: Apache-2.0
security_fixes:
  - The sample ``ansible.cfg`` sets ``inject_facts_as_vars = False``, so that a compromised host cannot override its inventory variables.
