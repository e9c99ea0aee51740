# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""In-place PostgreSQL major upgrades: prerequisites, shared files and progress tracking."""
