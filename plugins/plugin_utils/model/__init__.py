# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The cluster model, which resolves the inventory once and derives a plan for each host."""
