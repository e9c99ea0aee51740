# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Backup and restore of Valkey clusters."""
