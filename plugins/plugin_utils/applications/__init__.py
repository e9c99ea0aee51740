# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Applications: what they add to users, databases, pools and certificates, and the settings by which they connect."""
