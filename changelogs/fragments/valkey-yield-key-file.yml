---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - valkey - ``valkey-yield`` now uses ``tls-key-file``. If ``valkey_settings`` placed the key in a separate file, it could not reach the other servers.
