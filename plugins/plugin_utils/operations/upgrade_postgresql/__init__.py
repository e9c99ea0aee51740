# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Upgrade PostgreSQL to a new major version, in place or by logical replication."""
