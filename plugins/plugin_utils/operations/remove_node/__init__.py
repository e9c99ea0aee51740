# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Drain a host, remove it from the clusters, and delete its data."""
