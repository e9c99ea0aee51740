# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Valkey cluster topology, server state and client connections."""
