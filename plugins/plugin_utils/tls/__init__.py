# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Issue, store and rotate certificates and CAs on the controller."""
