# SPDX-License-Identifier: Apache-2.0
---
minor_changes:
  - Playbooks reuse the module payloads that earlier runs on the same controller have built.
