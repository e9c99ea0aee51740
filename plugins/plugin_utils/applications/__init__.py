# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Derive users, databases, pools, certificates and connection settings from application declarations."""
