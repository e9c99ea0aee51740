# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restart the Valkey instances that have pending changes, one at a time."""
