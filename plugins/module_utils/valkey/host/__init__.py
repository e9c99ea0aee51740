# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage the files, settings and processes of the local Valkey servers."""
