# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The workload of a failover drill, and the checker that it shares with the fault tests."""
