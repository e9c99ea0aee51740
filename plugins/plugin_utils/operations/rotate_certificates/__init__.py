# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Reissue all certificates, and optionally replace the CAs."""
