# SPDX-License-Identifier: Apache-2.0
"""Inject faults into a real cluster under write load, then verify every acknowledged write."""
