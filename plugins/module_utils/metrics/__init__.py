# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Metric definitions and the Prometheus text format."""
