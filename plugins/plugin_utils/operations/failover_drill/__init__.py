# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Inject faults one at a time, and measure the downtime and the lost writes."""
