# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Migrate a standalone PostgreSQL server to a cluster."""
