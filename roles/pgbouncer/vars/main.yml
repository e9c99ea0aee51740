---
# SPDX-License-Identifier: Apache-2.0
__pgbouncer_library: /usr/local/lib/holdfast/pgbouncer
