# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Preflight rules, which validate the inventory and its hosts before any change is made."""
