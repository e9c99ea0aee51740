# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decision logic for operations: restart order, upgrade steps and switchover steps."""
