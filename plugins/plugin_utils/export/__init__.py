# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Derive an inventory from a running cluster."""
