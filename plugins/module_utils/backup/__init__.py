# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Backup creation, verification, retention and scheduling for all engines."""
