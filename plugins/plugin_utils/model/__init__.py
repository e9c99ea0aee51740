# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The cluster model: the inventory, resolved once, and each host's part of it."""
