# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Demote a cluster to a standby cluster."""
