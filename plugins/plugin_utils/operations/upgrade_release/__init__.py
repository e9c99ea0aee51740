# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Upgrade the hosts to the next Debian release, one at a time."""
