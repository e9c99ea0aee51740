# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The next major version of PostgreSQL as a copy that follows the present one by logical replication, until it takes over."""
