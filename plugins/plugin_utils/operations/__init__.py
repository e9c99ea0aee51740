# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The decisions of operations: the order of restarts, and the steps of upgrades and switchovers."""
