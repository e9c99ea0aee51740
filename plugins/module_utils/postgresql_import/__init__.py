# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Online import of a database from any PostgreSQL server."""
