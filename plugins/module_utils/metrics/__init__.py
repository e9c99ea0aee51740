# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The names of the collection's metrics, and Prometheus' text format."""
