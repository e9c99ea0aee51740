# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Local and remote access to PgBouncer's admin console and pools."""
