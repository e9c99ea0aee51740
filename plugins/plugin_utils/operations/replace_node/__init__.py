# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Prepare the cluster for site.yml to rebuild a failed host."""
