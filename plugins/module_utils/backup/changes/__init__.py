# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find drops, truncations and mass changes in the WAL, and restore the tables that a transaction changed."""
