---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - tls - remove the variable ``tls_rotation_step``, which only ``rotate_certificates.yml`` used. Select the step with ``rotate_certificates_ca``.
