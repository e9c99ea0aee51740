# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Migrate slots and their keys between servers."""
