# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Derive inventory variables and operator notes from a running cluster."""
