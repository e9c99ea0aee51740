# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Slots and their keys while they move between servers."""
