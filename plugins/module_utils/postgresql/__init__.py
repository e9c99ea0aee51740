# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""PostgreSQL replication checks, settings and passwords."""
