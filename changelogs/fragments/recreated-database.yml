---
# SPDX-License-Identifier: Apache-2.0
security_fixes:
  - postgresql_objects - users outside the inventory no longer keep access to a declared database that was recreated by hand.
